// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// reapAfter is how long a node that gossip does not know stays in the catalog, in multiples of gossip's SettleTime. The
// node is marked critical after one SettleTime.
const reapAfter = 3

// reaper handles nodes that are in the catalog but unknown to gossip. Gossip keeps failed members only in memory, so it
// does not know nodes that died while the servers were down, were pruned, or came with a restored snapshot.
type reaper struct {
	missing map[string]absence // by nodeKey
}

// An absence describes a node that gossip does not know.
type absence struct {
	name  string
	since time.Time // when it was first found missing
	next  time.Time // when it is to be marked or removed
}

// examine plans to mark a node critical or to remove it, depending on how long it has been missing from gossip.
func (r *reaper) examine(p *plan, now time.Time, key string, pool gossipMembers) {
	catalog := p.state.Catalog()
	check, _ := catalog.CheckOf(key, contract.SerfHealth)
	if !writtenByLeader(&check) {
		r.forget(key) // it is gone, or an external node
		return
	}
	node, _ := catalog.Node(key)
	a, ok := r.missing[key]
	if a.name = node.Node; !ok {
		a.since = now
	}
	mark, remove := a.since.Add(pool.SettleTime()), a.since.Add(reapAfter*pool.SettleTime())
	if !now.Before(remove) && len(p.state.Sessions(a.name)) > 0 {
		// The node may be cut off while its applications rely on their sessions. It stays for as long as gossip would have kept it,
		// and is examined again in case they end sooner.
		remove = now.Add(min(pool.SettleTime(), pool.ReconnectTimeout()-now.Sub(a.since)))
	}
	switch a.next = remove; {
	case pool.Reaped(a.name), !now.Before(remove):
		p.deregister(a.name)
	case now.Before(mark):
		a.next = mark
	case check.Status != api.HealthCritical:
		p.markFailed(a.name)
	}
	if r.missing == nil {
		r.missing = map[string]absence{}
	}
	r.missing[key] = a
}

// HasAgent reports whether a node of the catalog is a server or a client node, rather than an external one.
func HasAgent(all kv.Catalog, node string) bool {
	check, _ := all.CheckOf(node, contract.SerfHealth)
	return writtenByLeader(&check)
}

// writtenByLeader distinguishes the serfHealth check of a member from one that a client has registered.
func writtenByLeader(check *api.HealthCheck) bool {
	return check.CheckID == contract.SerfHealth && slices.ContainsFunc([]gossip.Status{gossip.Alive, gossip.Failed}, func(s gossip.Status) bool {
		return check.Output == ClientRegistration(&gossip.Member{Status: s}, "").Check.Output
	})
}

// forget discards what is known about a node that is not missing.
func (r *reaper) forget(key string) { delete(r.missing, key) }

// overdue returns the keys of the missing nodes that must be examined again.
func (r *reaper) overdue(now time.Time, pool gossipMembers) (keys []string) {
	for key, a := range r.missing {
		if !now.Before(a.next) || pool.Reaped(a.name) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
