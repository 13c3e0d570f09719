// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

// Differences tracks differences between raft's servers and gossip's members, for the status. The two always differ briefly
// during a change, so only lasting differences are reported.
type Differences struct {
	mu       sync.Mutex
	since    map[string]time.Time // by api.Problem.What
	reported []api.Problem
}

// reportAfter is how long a difference must last to be reported.
const reportAfter = time.Minute

// Compare records the differences that exist now.
func (d *Differences) Compare(config api.RaftConfiguration, pool *gossip.Pool, now time.Time) {
	d.update(api.Differences(config.Servers, membersOf(pool)), now)
}

func (d *Differences) update(found []api.Problem, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	since := map[string]time.Time{}
	d.reported = nil
	for _, p := range found {
		since[p.What] = now
		if before, ok := d.since[p.What]; ok {
			since[p.What] = before
		}
		if now.Sub(since[p.What]) >= reportAfter {
			d.reported = append(d.reported, p)
		}
	}
	d.since = since
}

// Problems returns the differences that have lasted.
func (d *Differences) Problems() []api.Problem {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reported
}

func membersOf(pool *gossip.Pool) (all []api.Member) {
	for _, m := range pool.Members() {
		host, port := contract.SplitAddress(m.Address)
		all = append(all, api.Member{Name: m.Name, Addr: host, Port: port, Tags: m.Tags, Status: int(m.Status), Source: "gossip"})
	}
	return all
}
