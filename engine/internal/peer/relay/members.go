// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	membersTick = time.Second
	// membersInterval is how often the raft configuration is read, and the longest pause between two searches for servers.
	membersInterval = 5 * time.Second
)

// Members tracks the raft configuration for a client node. Any node can claim to be a server in gossip, so the list comes from a
// configured address at first, and from the servers on the list afterwards.
type Members struct {
	Relay *Relay
	// Node is this node's name, which determines the order of the list.
	Node string
	// Seeds returns the configured addresses.
	Seeds func(context.Context) []string
	// Gossiped returns the node names, by address, of the live nodes that claim to be servers.
	Gossiped func() map[string]string

	list    atomic.Pointer[[]string]
	ready   atomic.Bool
	reached atomic.Bool       // some member responded at the last check
	names   map[string]string // of the members, by address; used by Run only
}

// List returns the members' addresses, in this node's order of preference.
func (m *Members) List() []string {
	if list := m.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Ready reports whether a member was ready at the last check. It does not block.
func (m *Members) Ready() bool { return m.ready.Load() }

// Run keeps the list current, and the relay on a preferred server, until ctx is canceled.
func (m *Members) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { m.Relay.rebalance(ctx) })
	var read, searched time.Time
	for backoff := pause; ctx.Err() == nil; {
		m.learnNames()
		server, h := m.Relay.choose(ctx, nil)
		m.ready.Store(h == ready)
		m.reached.Store(h != down)
		if h == ready {
			if time.Since(read) >= membersInterval {
				if peers := m.peers(ctx, server); len(peers) > 0 {
					m.list.Store(&peers)
				}
				read = time.Now()
			}
			backoff = pause
			retry.Sleep(ctx, membersTick)
			continue
		}
		if time.Since(searched) >= backoff {
			m.search(ctx)
			searched, backoff = time.Now(), min(backoff*3/2, membersInterval)
		}
		retry.Sleep(ctx, min(backoff, membersTick))
	}
}

func (m *Members) learnNames() {
	gossiped, names := m.Gossiped(), map[string]string{}
	for _, address := range m.List() {
		if name, ok := m.names[address]; ok {
			names[address] = name
		} else if name, ok := gossiped[address]; ok {
			names[address] = name
		}
	}
	m.names = names
}

// search looks for a newer list while no member is ready: servers may have been replaced, or have moved to other addresses.
func (m *Members) search(ctx context.Context) {
	known := m.List()
	trusted := map[string]bool{} // by candidate
	for address, name := range m.Gossiped() {
		trusted[address] = slices.ContainsFunc(known, func(member string) bool { return m.names[member] == name })
	}
	lookup, cancel := context.WithTimeout(ctx, 2*membersInterval)
	defer cancel()
	for _, address := range m.Seeds(lookup) {
		trusted[address] = true
	}
	var wg sync.WaitGroup
	for address, trust := range trusted {
		wg.Go(func() {
			h, _ := m.Relay.check(ctx, address)
			if h == down || h == leaderless && known != nil {
				return
			}
			peers := m.peers(ctx, address)
			switch {
			case len(peers) == 0: // it was never added to the cluster
			case !trust && !slices.ContainsFunc(peers, func(p string) bool { return slices.Contains(known, p) }):
			case h == leaderless: // possibly outdated, but stale reads need some list
				m.list.CompareAndSwap(nil, &peers)
			default:
				m.list.Store(&peers)
			}
		})
	}
	wg.Wait()
}

func (m *Members) peers(ctx context.Context, server string) (peers []string) {
	if err := m.Relay.get(ctx, server, "/v1/status/peers", &peers); err != nil {
		m.Relay.Logger.Debug("cannot read the raft configuration", "server", server, "error", err)
		return nil
	}
	return ranked(m.Node, peers)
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
		// A deposed leader fails the consistent read. This one needs no token, and works at every format level.
		if leads() && r.get(ctx, leader, "/v1/health/service/consul?consistent", nil) == nil && leads() {
			return leader, nil
		}
	}
	return "", errors.New("the leader is not reachable")
}
