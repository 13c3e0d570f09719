// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package usage

import (
	"fmt"
	"math/bits"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// A condition is a problem once it held in sustained of the last window samples, so a burst is not reported.
	window, sustained = 60, 30
	// nearlyFull is the percentage of a budget that counts as pressure. It is below the 15/16 that one client may use.
	nearlyFull = 90

	findClient = "Run holdfast status with a token that has operator read permission, or open Usage in the console, to see which client is responsible"
)

// A history has one bit per sample, the newest lowest.
type history uint64

func (h *history) record(held bool) {
	*h = (*h << 1) & (1<<window - 1)
	if held {
		*h |= 1
	}
}

func (h *history) count() int { return bits.OnesCount64(uint64(*h)) }

type resource struct {
	name        string
	used, limit int64
}

func resourcesOf(u budget.Usage) [2]resource {
	return [...]resource{
		{"memory", u.Used.Bytes, u.Limit.Bytes},
		{"descriptors", int64(u.Used.Descriptors), int64(u.Limit.Descriptors)},
	}
}

// pressure decides from one sample per second whether a node is overloaded.
type pressure struct {
	last     budget.Usage
	refusing history
	full     [2]history // in the order of resourcesOf
}

func (p *pressure) observe(u budget.Usage) {
	p.refusing.record(u.Shortages > p.last.Shortages)
	for i, r := range resourcesOf(u) {
		p.full[i].record(r.limit > 0 && float64(r.used) >= float64(r.limit)*nearlyFull/100)
	}
	p.last = u
}

func (p *pressure) problem() *api.Problem {
	if n := p.refusing.count(); n >= sustained {
		return &api.Problem{
			Kind: string(health.Overloaded), What: "the node keeps refusing requests",
			Why: fmt.Sprintf("clients exceeded a limit in %d of the last %d seconds", n, window), Next: findClient,
		}
	}
	for i, r := range resourcesOf(p.last) {
		if n := p.full[i].count(); n >= sustained {
			return &api.Problem{
				Kind: string(health.Overloaded), What: "clients use most of the node's budget for " + r.name,
				Why: fmt.Sprintf("they held at least %d %% of it in %d of the last %d seconds", nearlyFull, n, window), Next: findClient,
			}
		}
	}
	return nil
}
