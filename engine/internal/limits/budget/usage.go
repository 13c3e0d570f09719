// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"cmp"
	"slices"
)

// Usage is the state of a ledger.
type Usage struct {
	// A limit of 0 is unlimited.
	Limit, Used Cost
	Totals
	// Top has the groups that hold the most, were refused the most, or sent the most requests. The heaviest is first.
	Top []GroupUsage
}

// Totals count what a ledger has recorded.
type Totals struct {
	Refusals, Evictions uint64
	// Shortages are those of either kind that were not a matter of Policy.
	Shortages uint64
}

// Counters count what a client did. They restart when the ledger forgets the client, which happens once it holds nothing and
// 1,024 other clients have left after it. A group is forgotten with its last host.
type Counters struct{ Requests, Refusals, Evictions uint64 }

func (c *Counters) add(more Counters) {
	c.Requests += more.Requests
	c.Refusals += more.Refusals
	c.Evictions += more.Evictions
}

// ClientUsage is what a client or a group holds.
type ClientUsage struct {
	Client                 Client
	Held                   Cost
	Watches, Checks, Views int
	Counters
}

// GroupUsage is the sum of a group's hosts.
type GroupUsage struct {
	ClientUsage
	// Hosts has at most MaxHosts of them, chosen and ordered like Usage.Top.
	Hosts []ClientUsage
}

// MaxHosts is the number of hosts that Usage lists for a group. It allows for one that leads in each measure.
const MaxHosts = 3

// Usage returns the totals, and at most top groups.
func (l *Ledger) Usage(top int) Usage {
	if l == nil {
		return Usage{}
	}
	u, groups, hosts := l.snapshot(top > 0)
	if top <= 0 {
		return u
	}
	members := make(map[Client][]ClientUsage, len(groups))
	for _, h := range hosts {
		members[h.Client.Group()] = append(members[h.Client.Group()], h)
	}
	for i := range groups {
		g := &groups[i]
		for _, h := range members[g.Client] {
			g.Held.Bytes += h.Held.Bytes
			g.Held.Descriptors += h.Held.Descriptors
			g.Watches += h.Watches
			g.Checks += h.Checks
			g.Views += h.Views
			g.add(h.Counters)
		}
	}
	for _, g := range leaders(groups, top, u.Limit) {
		u.Top = append(u.Top, GroupUsage{ClientUsage: g, Hosts: leaders(members[g.Client], MaxHosts, u.Limit)})
	}
	return u
}

// leaders takes up to n clients from all, in turn by what they hold, by their refusals and by their requests.
func leaders(all []ClientUsage, n int, limit Cost) (top []ClientUsage) {
	share := func(c *ClientUsage) (largest float64) {
		for dimension := range dimensions {
			largest = max(largest, float64(c.Held.amount(dimension))/float64(cmp.Or(limit.amount(dimension), 1<<50)))
		}
		return largest
	}
	refused := func(c *ClientUsage) float64 { return float64(c.Refusals + c.Evictions) }
	requests := func(c *ClientUsage) float64 { return float64(c.Requests) }
	measures := []func(*ClientUsage) float64{share, refused, requests}
	for turn, exhausted := 0, 0; len(top) < n && exhausted < len(measures); turn++ {
		best, most := -1, 0.0
		for i := range all {
			if value := measures[turn%len(measures)](&all[i]); value > most {
				best, most = i, value
			}
		}
		if best < 0 {
			exhausted++
			continue
		}
		top = append(top, all[best])
		all[best] = ClientUsage{}
		exhausted = 0
	}
	slices.SortStableFunc(top, func(a, b ClientUsage) int { return cmp.Compare(share(&b), share(&a)) })
	return top
}

// snapshot returns the totals. With clients, it also returns each host, and each group with the counters of its forgotten hosts.
func (l *Ledger) snapshot(clients bool) (u Usage, groups, hosts []ClientUsage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u = Usage{
		Limit:  Cost{Bytes: l.mu.memory.limit, Descriptors: int(l.mu.descriptors.limit)},
		Used:   Cost{Bytes: l.mu.memory.used, Descriptors: int(l.mu.descriptors.used)},
		Totals: l.mu.totals,
	}
	if !clients {
		return u, nil, nil
	}
	groups = make([]ClientUsage, 0, len(l.mu.groups))
	for _, g := range l.mu.groups {
		groups = append(groups, ClientUsage{Client: g.client, Counters: g.forgotten})
	}
	hosts = make([]ClientUsage, 0, len(l.mu.accounts))
	for _, a := range l.mu.accounts {
		hosts = append(hosts, ClientUsage{
			Client: a.client, Held: l.heldLocked(a), Watches: a.byKind[Watch], Checks: a.byKind[Check], Views: a.byKind[View], Counters: a.counters(),
		})
	}
	return u, groups, hosts
}
