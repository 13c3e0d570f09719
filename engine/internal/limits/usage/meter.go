// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package usage shows who uses a node: its clients, from the ledger of package budget, and the prefixes of the keys that
// they request. It refuses nothing, and its memory does not depend on the number of clients or prefixes.
//
// Names of clients and prefixes are confidential. They appear in Report, and never in metrics or problems.
package usage

import (
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/heaviest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// A Meter observes one node. It is safe for concurrent use, and starts no goroutine.
type Meter struct {
	ledger   *budget.Ledger
	prefixes *Prefixes

	mu struct {
		sync.Mutex
		pressure pressure
	}
}

// New returns the meter of the node that has the ledger, which may be nil.
func New(ledger *budget.Ledger) *Meter { return &Meter{ledger: ledger, prefixes: newPrefixes()} }

// Prefixes returns the counters of requests for keys.
func (m *Meter) Prefixes() *Prefixes { return m.prefixes }

// Observe takes a sample and sets the metrics. The node must call it once per second.
func (m *Meter) Observe(metrics *telemetry.Sink) {
	m.prefixes.sweep()
	u := m.ledger.Usage(0)
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &m.mu.pressure
	metrics.Counter("budget.refusals").Add(float64(u.Refusals - p.last.Refusals))
	metrics.Counter("budget.evictions").Add(float64(u.Evictions - p.last.Evictions))
	p.observe(u)
	for _, r := range resourcesOf(u) {
		label := telemetry.Label{Name: "resource", Value: r.name}
		metrics.Gauge("budget.used", label).Set(float64(r.used))
		metrics.Gauge("budget.limit", label).Set(float64(r.limit))
	}
	metrics.Gauge("budget.pressure").SetBool(p.problem() != nil)
}

// Problem returns a status entry while refusals or a nearly exhausted budget persist, and otherwise nil.
func (m *Meter) Problem() *api.Problem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.pressure.problem()
}

// Report returns the budgets, and at most top clients and prefixes. sizes has the data and the quotas of prefixes. A
// prefix that is not visible is only included in the sum of the others.
func (m *Meter) Report(top int, sizes []api.PrefixUsage, visible func(prefix string) bool) api.NodeUsage {
	u := m.ledger.Usage(top)
	out := api.NodeUsage{
		Memory:      api.BudgetUsage{Used: u.Used.Bytes, Limit: u.Limit.Bytes},
		Descriptors: api.BudgetUsage{Used: int64(u.Used.Descriptors), Limit: int64(u.Limit.Descriptors)},
		Clients:     []api.ClientUsage{}, Prefixes: []api.PrefixUsage{},
	}
	for _, c := range u.Top {
		out.Clients = append(out.Clients, api.ClientUsage{
			Kind: api.ClientKind(c.Client.Kind().String()), Name: c.Client.Name(), MemoryBytes: c.Held.Bytes, Descriptors: int64(c.Held.Descriptors),
			Activity: activityOf(c.ClientUsage),
		})
		out.Hosts = append(out.Hosts, hostsOf(c)...)
	}
	heaviest.SortClients(out.Clients)
	heaviest.SortHosts(out.Hosts)

	activity, untracked := m.prefixes.snapshot()
	other := api.PrefixUsage{Activity: untracked}
	all, sized := join(sizes, activity)
	heaviest.SortPrefixes(all)
	for _, p := range all {
		if len(out.Prefixes) < top && visible(p.Prefix) {
			out.Prefixes = append(out.Prefixes, p)
			continue
		}
		other.Activity = heaviest.Sum(other.Activity, p.Activity)
		if segment := firstSegment(p.Prefix); segment == p.Prefix || segment != "" && !sized[segment] { // else another row includes its data
			other.DataBytes += p.DataBytes
		}
	}
	if other != (api.PrefixUsage{}) {
		out.OtherPrefixes = &other
	}
	return out
}

func activityOf(c budget.ClientUsage) api.Activity {
	return api.Activity{Requests: c.Requests, Watches: int64(c.Watches), Refusals: c.Refusals + c.Evictions}
}

// hostsOf returns the hosts of a token. Any other group is a host itself.
func hostsOf(g budget.GroupUsage) (all []api.HostUsage) {
	if g.Client.Kind() != budget.ByToken {
		return nil
	}
	for _, h := range g.Hosts {
		host := api.HostUsage{
			Accessor: h.Client.Accessor(), Via: h.Client.Via(), MemoryBytes: h.Held.Bytes, Descriptors: int64(h.Held.Descriptors), Activity: activityOf(h),
		}
		if addr := h.Client.Addr(); addr.IsValid() {
			host.Address = addr.String()
		}
		all = append(all, host)
	}
	return all
}

// join returns one row per prefix, and the set of those whose size is known. It modifies activity.
func join(sizes []api.PrefixUsage, activity map[string]api.Activity) (all []api.PrefixUsage, sized map[string]bool) {
	sized = map[string]bool{}
	for _, p := range sizes {
		p.Activity, sized[p.Prefix] = activity[p.Prefix], true
		delete(activity, p.Prefix)
		all = append(all, p)
	}
	for prefix, a := range activity {
		all = append(all, api.PrefixUsage{Prefix: prefix, Activity: a})
	}
	return all, sized
}

// firstSegment returns a key up to and including its first slash, or "" if it has none.
func firstSegment(key string) string { return key[:strings.IndexByte(key, '/')+1] }
