// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	finding "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// searchInterval is the longest pause between two searches for servers.
	searchInterval = 5 * time.Second
	// namesInterval is the longest pause between two attempts to find the names of the members in gossip.
	namesInterval = time.Minute
)

// Members tracks the raft configuration for a client node. Any node can claim to be a server in gossip, so the list comes from a
// configured address at first, and from the servers on the list afterwards.
type Members struct {
	Relay *Relay
	// Node is this node's name, which determines the order of the list.
	Node string
	// Seeds returns the configured and the remembered addresses.
	Seeds func(context.Context) []string
	// Gossiped returns the node names, by address, of the live nodes that claim to be servers.
	Gossiped func() map[string]string
	// OnChange, if set, is called after the list or its names have changed. It must not block.
	OnChange func()

	list     atomic.Pointer[[]string]
	names    atomic.Pointer[map[string]string]
	reached  atomic.Bool               // some member responded at the last check
	serving  atomic.Pointer[string]    // the member that was ready at the last check, or nil
	servedAt atomic.Pointer[time.Time] // as of when the last one stopped being ready; nil before that
	trusted  map[string]bool           // by address that search has found; used by Run only
	changed  time.Time                 // when the list last changed; likewise
}

// List returns the members' addresses, in this node's order of preference.
func (m *Members) List() []string {
	if list := m.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Names returns the members' names by address, as far as gossip has shown them. The caller must not change the map.
func (m *Members) Names() map[string]string {
	if names := m.names.Load(); names != nil {
		return *names
	}
	return nil
}

// Ready reports whether a member was ready at the last check. It does not block.
func (m *Members) Ready() bool { return m.serving.Load() != nil }

// Reached reports whether a member responded at the last check. It does not block.
func (m *Members) Reached() bool { return m.reached.Load() }

// ServedAt returns a recent time at which a member was certainly still ready, or the zero time if none has been. It does not block.
func (m *Members) ServedAt() time.Time {
	if server := m.serving.Load(); server != nil {
		return m.Relay.heardAt(*server)
	}
	if at := m.servedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// Run keeps the list current, and the relay on a preferred server, until ctx is canceled.
func (m *Members) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.Relay.rebalance(ctx) })
	r := m.Relay
	r.mu.Lock()
	r.mu.permanent = true
	r.mu.Unlock()
	searches := retry.Backoff{Min: pause, Max: searchInterval}
	var nextSearch time.Time
	for ctx := InBackground(ctx); ctx.Err() == nil; {
		changed := r.Changed()
		server, h := r.choose(ctx, nil)
		m.reached.Store(h != down)
		if h == ready {
			m.serving.Store(&server)
		} else {
			m.servedAt.Store(new(m.ServedAt()))
			m.serving.Store(nil)
		}
		var due <-chan time.Time
		if h == ready {
			searches.Reset()
			m.trusted = nil
			m.setList(ctx, r.verdictOf(server).peers)
		} else {
			if !time.Now().Before(nextSearch) {
				m.search(ctx)
				nextSearch = time.Now().Add(searches.Next())
			}
			m.setList(ctx, m.bestList())
			due = time.After(time.Until(nextSearch))
		}
		m.offerCandidates()
		if !m.learnNames() && due == nil {
			due = time.After(min(time.Second+time.Since(m.changed)/4, namesInterval))
		}
		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
		}
	}
}

// setList replaces the list, unless peers is empty.
func (m *Members) setList(ctx context.Context, peers []string) {
	list := ranked(m.Node, peers)
	if len(list) == 0 || slices.Equal(list, m.List()) {
		return
	}
	retry.Sleep(ctx, pause-time.Since(m.changed)) // two servers may each name only the other
	m.changed = time.Now()
	m.list.Store(&list)
	m.Relay.announce()
	if m.OnChange != nil {
		m.OnChange()
	}
}

// learnNames reports whether the names of all members are known.
func (m *Members) learnNames() bool {
	gossiped := sync.OnceValue(m.Gossiped) // it visits every node of the cluster
	names := map[string]string{}
	for _, address := range m.List() {
		if name, ok := m.Names()[address]; ok {
			names[address] = name
		} else if name, ok := gossiped()[address]; ok {
			names[address] = name
		}
	}
	changed := !maps.Equal(names, m.Names())
	m.names.Store(&names)
	if changed && m.OnChange != nil {
		m.OnChange()
	}
	return len(names) == len(m.List())
}

// search looks for addresses while no member is ready: servers may have been replaced, or have moved.
func (m *Members) search(ctx context.Context) {
	m.trusted = map[string]bool{}
	for address, name := range m.Gossiped() {
		m.trusted[address] = slices.ContainsFunc(m.List(), func(member string) bool { return m.Names()[member] == name })
	}
	lookup, cancel := context.WithTimeout(ctx, 2*searchInterval)
	defer cancel()
	for _, address := range m.Seeds(lookup) {
		m.trusted[address] = true
	}
}

// offerCandidates gives the dialer the addresses from search that are not on the list. A node without a list tries each of them
// without a pause, beginning with one that it is already connected to.
func (m *Members) offerCandidates() {
	r, known := m.Relay, m.List()
	var candidates []string
	for _, address := range ranked(m.Node, slices.Collect(maps.Keys(m.trusted))) {
		switch {
		case slices.Contains(known, address):
		case r.Conns != nil && r.Conns.current(address) != nil:
			candidates = slices.Insert(candidates, 0, address)
		default:
			candidates = append(candidates, address)
		}
	}
	strangers := map[string]bool{}
	for _, address := range candidates {
		strangers[address] = !m.trusted[address]
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.strangers = strangers
	if !slices.Equal(candidates, r.mu.candidates) {
		r.mu.candidates = candidates
		r.announceLocked()
	}
	for _, address := range candidates {
		if known != nil || r.exploreLocked(r.linkLocked(address)) {
			return
		}
	}
}

// bestList returns the raft configuration of the healthiest credible server from search, or nil.
func (m *Members) bestList() []string {
	known := m.List()
	var best verdict
	for _, address := range slices.Sorted(maps.Keys(m.trusted)) {
		switch v := m.Relay.verdictOf(address); {
		case v.health <= best.health:
		case len(v.peers) == 0: // it was never added to the cluster
		case v.health == leaderless && known != nil: // possibly outdated, but stale reads need some list
		case m.trusted[address], slices.ContainsFunc(v.peers, func(p string) bool { return slices.Contains(known, p) }):
			best = v
		}
	}
	return best.peers
}

// Leader returns the address of a server that has applied every write acknowledged before the call. It retries until ctx is canceled.
func (r *Relay) Leader(ctx context.Context) (string, error) {
	for ; ctx.Err() == nil; retry.Sleep(ctx, pause) {
		var leader string
		if server, h := r.choose(ctx, nil); h == down || r.get(ctx, server, "/v1/status/leader", &leader) != nil || leader == "" {
			continue
		}
		leads := func() bool {
			var own string
			return r.get(ctx, leader, "/v1/status/leader", &own) == nil && own == leader
		}
		// A deposed leader fails the consistent read. This one needs no token.
		if leads() && r.get(ctx, leader, "/v1/health/service/consul?consistent", nil) == nil && leads() {
			return leader, nil
		}
	}
	return "", errors.New("the leader is not reachable")
}

// Problems reports the failing links from a client node to its servers.
func (m *Members) Problems() (found []api.Problem) {
	const next = "Check the routes, MTU, firewall rules and certificates between them"
	m.Relay.mu.Lock()
	defer m.Relay.mu.Unlock()
	for _, server := range slices.Sorted(maps.Keys(m.Relay.mu.links)) {
		if l := m.Relay.mu.links[server]; l.pathErr != nil && m.Relay.neededLocked(l) {
			found = append(found, api.Problem{
				What: fmt.Sprintf("the link from node %s to the server at %s fails", m.Node, server), Why: l.pathErr.Error(), Next: next, Failing: !m.Ready(),
			})
		}
	}
	if !m.reached.Load() {
		found = append(found, api.Problem{What: fmt.Sprintf("the links from node %s to all servers fail", m.Node), Why: "no server responds", Next: next, Failing: true})
	}
	for i := range found {
		found[i].Kind = string(finding.LinkFailed)
	}
	return found
}
