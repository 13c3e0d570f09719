// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"slices"
	"strings"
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

	// servers caches the gossip members that claim to be servers. It is valid until outdated is closed. Only Compare uses
	// these two fields.
	servers  []gossip.Member
	outdated <-chan struct{}
}

// reportAfter is how long a difference must last to be reported.
const reportAfter = time.Minute

// Compare records the differences that exist now. It must not be called concurrently.
func (d *Differences) Compare(config api.RaftConfiguration, pool *gossip.Pool, now time.Time) {
	d.update(api.Differences(config.Servers, d.membersOf(pool, config.Servers)), now)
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

// membersOf returns the members that are servers in gossip or in raft. It scans the whole member list only after gossip has
// changed.
func (d *Differences) membersOf(pool *gossip.Pool, peers []api.RaftServer) (all []api.Member) {
	changed := pool.Changed()
	members := pool.Members()
	if changed != d.outdated {
		d.outdated, d.servers = changed, nil
		for _, m := range members {
			if isServer(&m) {
				d.servers = append(d.servers, m)
			}
		}
	}
	relevant := slices.Clip(d.servers)
	for _, peer := range peers {
		at, found := slices.BinarySearchFunc(members, peer.Node, func(m gossip.Member, name string) int { return strings.Compare(m.Name, name) })
		if found && !isServer(&members[at]) {
			relevant = append(relevant, members[at])
		}
	}
	for _, m := range relevant {
		host, port := contract.SplitAddress(m.Address)
		all = append(all, api.Member{Name: m.Name, Addr: host, Port: port, Tags: m.Tags, Status: int(m.Status), Source: "gossip"})
	}
	return all
}

func isServer(m *gossip.Member) bool { return (&api.Member{Tags: m.Tags}).Server() }
