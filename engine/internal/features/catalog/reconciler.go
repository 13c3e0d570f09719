// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// nodesPerEntry is how many nodes are examined for one log entry. It bounds how long other writes wait behind the
	// failure or removal of thousands of nodes.
	nodesPerEntry = 64
	// sweepPerTick is how many nodes each tick examines in addition to those that are known to have changed.
	sweepPerTick = 10
)

// gossipMembers is what the reconciler needs of gossip.
type gossipMembers interface {
	// Members returns the same slice until a member changes.
	Members() []gossip.Member
	Reaped(name string) bool
	SettleTime() time.Duration
	ReconnectTimeout() time.Duration
}

// A reconciler decides which nodes the leader must register, mark as failed or remove, during one term. It examines a
// node when its gossip member or its catalog entry has changed, so its cost while nothing changes does not depend on the
// number of nodes. Names are keys, as nodeKey returns them.
type reconciler struct {
	datacenter string

	pool    gossipMembers
	members []gossip.Member
	byKey   map[string][]*gossip.Member // more than one if names differ only in case
	servers []contract.Member
	reaps   bool   // this server takes part in gossip, so it can tell that a node is missing
	seen    uint64 // the catalog's changes up to this index are queued

	queue   []string // to be examined, oldest first
	queued  map[string]bool
	blocked map[string]bool // members that claim another node's name or ID
	sweep   []string        // the rest of the current pass over all nodes
	reaper  reaper
}

func newReconciler(datacenter string) *reconciler {
	return &reconciler{datacenter: datacenter, queued: map[string]bool{}, blocked: map[string]bool{}}
}

// nodeKey returns a node's name as the catalog compares it: with its ASCII letters in lower case.
func nodeKey(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

func (r *reconciler) enqueue(keys ...string) {
	for _, key := range keys {
		if !r.queued[key] {
			r.queued[key], r.queue = true, append(r.queue, key)
		}
	}
}

// allNodes returns the keys of all members and of all nodes in the catalog.
func (r *reconciler) allNodes(catalog kv.Catalog) []string {
	keys := slices.Sorted(maps.Keys(r.byKey))
	for node := range catalog.NodeRows() {
		if key := nodeKey(node.Name()); r.byKey[key] == nil {
			keys = append(keys, key)
		}
	}
	return keys
}

// observe queues the nodes that the changes in gossip and among the servers affect.
func (r *reconciler) observe(catalog kv.Catalog, servers []contract.Member, pool gossipMembers) {
	first := r.pool == nil
	r.pool = pool
	if members := pool.Members(); len(members) != len(r.members) || len(members) > 0 && &members[0] != &r.members[0] {
		r.observeMembers(members)
	}
	sameServers := slices.EqualFunc(servers, r.servers, func(a, b contract.Member) bool { return a.Node == b.Node && a.NodeID == b.NodeID })
	reaped := r.reaps
	r.servers, r.reaps = servers, r.takesPart()
	if !r.reaps {
		r.reaper = reaper{}
	}
	if first || !sameServers || r.reaps && !reaped {
		r.seen = catalog.Index(kv.Query{Kind: kv.QueryCatalog})
		r.enqueue(r.allNodes(catalog)...)
	}
}

func (r *reconciler) observeMembers(members []gossip.Member) {
	before := r.byKey
	r.members, r.byKey = members, make(map[string][]*gossip.Member, len(members))
	for i := range members {
		key := nodeKey(members[i].Name)
		r.byKey[key] = append(r.byKey[key], &members[i])
	}
	for i := range members {
		key := nodeKey(members[i].Name)
		if !slices.EqualFunc(before[key], r.byKey[key], sameRegistration) {
			r.enqueue(key)
		}
		delete(before, key)
	}
	r.enqueue(slices.Sorted(maps.Keys(before))...) // gossip has forgotten them
}

// sameRegistration reports whether two versions of a member agree in everything that the catalog depends on.
func sameRegistration(a, b *gossip.Member) bool {
	return a.Name == b.Name && a.Address == b.Address && a.Status == b.Status && a.Unconfirmed == b.Unconfirmed &&
		a.Tags["id"] == b.Tags["id"] && a.Tags["role"] == b.Tags["role"]
}

// takesPart reports whether gossip knows most of the live servers. Otherwise this server is cut off from it, for example
// by a wrong key.
func (r *reconciler) takesPart() bool {
	alive, gossiping := 0, 0
	for _, s := range r.servers {
		if s.Alive {
			alive++
			if slices.ContainsFunc(r.byKey[nodeKey(s.Node)], func(m *gossip.Member) bool { return m.Status == gossip.Alive }) {
				gossiping++
			}
		}
	}
	return 2*gossiping > alive
}

// member returns what gossip knows of a node, or the zero value.
func (r *reconciler) member(node string) gossip.Member {
	for _, m := range r.byKey[nodeKey(node)] {
		if m.Name == node {
			return *m
		}
	}
	return gossip.Member{}
}

// left reports whether a node has left gossip gracefully.
func (r *reconciler) left(node string) bool { return r.member(node).Status == gossip.Left }

// tick queues the nodes that have changed in the catalog, the blocked and overdue nodes, and the servers. It also queues a
// few others, so that a missed change is eventually repaired. It must be called after observe.
func (r *reconciler) tick(now time.Time, catalog kv.Catalog) {
	changed, ok := catalog.NodesChangedSince(r.seen)
	if !ok {
		changed = r.allNodes(catalog)
	}
	r.seen = catalog.Index(kv.Query{Kind: kv.QueryCatalog})
	r.enqueue(changed...)
	r.enqueue(slices.Sorted(maps.Keys(r.blocked))...)
	r.enqueue(r.reaper.overdue(now, r.pool)...)
	for _, s := range r.servers {
		r.enqueue(nodeKey(s.Node))
	}
	if len(r.sweep) == 0 {
		r.sweep = r.allNodes(catalog)
	}
	n := min(len(r.sweep), sweepPerTick)
	r.enqueue(r.sweep[:n]...)
	r.sweep = r.sweep[n:]
}

// next examines the nodes at the head of the queue. If their commands are not applied, the caller must enqueue the keys again.
func (r *reconciler) next(now time.Time, m *kv.StateMachine) (keys []string, cmds []kv.Command) {
	n := min(len(r.queue), nodesPerEntry)
	keys, r.queue = r.queue[:n:n], r.queue[n:]
	servers, p := withoutLeft(r.servers, r.left), plan{state: m}
	for _, key := range keys {
		delete(r.queued, key)
		delete(r.blocked, key)
		for _, member := range r.byKey[key] {
			switch {
			case member.Tags["role"] == "consul", !credible(m.Catalog(), member):
			case usurps(m.Catalog(), member, servers):
				r.blocked[key] = true
			default:
				r.planClient(&p, member)
			}
		}
		if r.reaps && !r.known(m.Catalog(), key) {
			r.reaper.examine(&p, now, key, r.pool)
		} else {
			r.reaper.forget(key)
		}
	}
	return keys, p.cmds
}

func (r *reconciler) planClient(p *plan, member *gossip.Member) {
	switch member.Status {
	case gossip.Alive:
		p.register(ClientRegistration(member, r.datacenter))
	case gossip.Failed:
		if _, ok := p.state.Catalog().Node(member.Name); ok { // another leader may have reaped it
			p.register(ClientRegistration(member, r.datacenter))
		}
	case gossip.Left:
		p.deregister(member.Name)
	}
}

// known reports whether a node is a gossip member or a server, so that gossip or raft determines its health.
func (r *reconciler) known(catalog kv.Catalog, key string) bool {
	return slices.ContainsFunc(r.byKey[key], func(m *gossip.Member) bool {
		return m.Status == gossip.Alive || m.Status != gossip.None && credible(catalog, m)
	}) ||
		slices.ContainsFunc(r.servers, func(s contract.Member) bool { return nodeKey(s.Node) == key && (s.Alive || !r.pool.Reaped(s.Node)) })
}

// credible reports whether a member may change the catalog. One that has never responded to this server is not registered. It may
// be failed or removed only if it is the client node that the catalog has, because it was then asked at that node's address.
func credible(catalog kv.Catalog, m *gossip.Member) bool {
	if !m.Unconfirmed {
		return true
	}
	node, _ := catalog.Node(m.Name)
	check, _ := catalog.CheckOf(m.Name, contract.SerfHealth)
	host, _ := contract.SplitAddress(m.Address)
	return m.Status != gossip.Alive && check.CheckID == contract.SerfHealth && node.Node == m.Name && node.Address == host && strings.EqualFold(node.ID, m.Tags["id"])
}

// usurps reports whether a gossip member claims the name of a server, or the ID of another node that has not failed. Registering it
// would replace that node in the catalog. A renamed node is registered once its old name has failed or left.
func usurps(catalog kv.Catalog, m *gossip.Member, servers []contract.Member) bool {
	id := m.Tags["id"]
	if slices.ContainsFunc(servers, func(s contract.Member) bool {
		return strings.EqualFold(s.Node, m.Name) || id != "" && strings.EqualFold(s.NodeID, id)
	}) {
		return true
	}
	if id == "" || m.Status == gossip.Left {
		return false
	}
	owner, taken := catalog.Node(id)
	if !taken || strings.EqualFold(owner.Node, m.Name) {
		return false
	}
	check, _ := SerfHealth(catalog.ChecksOf(owner.Node))
	return check.Status != api.HealthCritical
}
