// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// refusalTime is how long a refusal is reported. Nodes repeat a refused write at shorter intervals, so a lasting
	// refusal stays visible.
	refusalTime = 30 * time.Second
	maxRefusals = 1000
)

// A refusal is a permission that a client node has lacked.
type refusal struct {
	node string
	permission
}

// refusals holds the recent refusals. A server reports them because the cluster's status does not query client nodes.
type refusals struct {
	mu struct {
		sync.Mutex
		last map[refusal]refusedWrite
	}
}

type refusedWrite struct {
	at  time.Time
	err error
}

func (r *refusals) add(k refusal, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.last == nil {
		r.mu.last = map[refusal]refusedWrite{}
	}
	if _, known := r.mu.last[k]; known || len(r.mu.last) < maxRefusals {
		r.mu.last[k] = refusedWrite{time.Now(), err}
	}
}

// recent describes the refusals of the last refusalTime, and forgets the others.
func (r *refusals) recent() (all []api.Subject) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.last, func(_ refusal, w refusedWrite) bool { return time.Since(w.at) > refusalTime })
	for k, w := range r.mu.last {
		s := api.Subject{Type: api.SubjectNode, Name: k.name, Detail: fmt.Sprintf("%v on %s: %v", k.permission, k.node, w.err)}
		if k.resource == aclrules.Service {
			s.Type, s.Node = api.SubjectService, k.node
		}
		all = append(all, s)
	}
	return all
}

// RefusalsProblem reports the registrations of client nodes that this server has recently refused, or returns nil.
func (a *Resolver) RefusalsProblem() *api.Problem {
	all := a.refusals.recent()
	if len(all) == 0 {
		return nil
	}
	return health.About(api.Problem{
		Kind: string(health.Services), What: fmt.Sprintf("this server refuses %d of the registrations of client nodes", len(all)),
		Next: localstate.TokenRemedy,
	}, all...)
}
