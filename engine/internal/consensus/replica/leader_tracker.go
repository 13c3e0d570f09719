// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
)

// A leaderTracker publishes the LeaderInfo. Readers take no lock. Replica.refreshLeader decides who the leader is, and the methods
// here decide whether and how this server serves reads while it leads.
type leaderTracker struct {
	latest   atomic.Pointer[LeaderInfo]
	leaderOf func(term uint64) feature.Leader // for a LeaderInfo that is ready

	mu struct {
		sync.Mutex      // serializes the writers of latest
		resigning  bool // no LeaderInfo becomes ready any more
	}
	claimed    chan struct{} // wakeWatcher → watchLeader; depth 1; never closed
	catchingUp atomic.Bool   // Replica.catchUp is running
}

func (c *leaderTracker) init(leaderOf func(term uint64) feature.Leader) {
	c.leaderOf = leaderOf
	c.claimed = make(chan struct{}, 1)
	c.latest.Store(&LeaderInfo{Changed: make(chan struct{})})
}

// Load returns the LeaderInfo. It does not block.
func (c *leaderTracker) Load() *LeaderInfo { return c.latest.Load() }

// wakeWatcher requests a refresh. The transport calls it when a server claims a newer term, or this one gives up its own.
func (c *leaderTracker) wakeWatcher() {
	select {
	case c.claimed <- struct{}{}:
	default:
	}
}

// publishLocked replaces the LeaderInfo with v.
func (c *leaderTracker) publishLocked(v *LeaderInfo) {
	v.Changed = make(chan struct{})
	if v.Ready {
		v.leader = c.leaderOf(v.Term)
	}
	old := c.latest.Swap(v)
	close(old.Changed)
}

// markReady lets the leader serve reads, unless v has been replaced or the server is resigning.
func (c *leaderTracker) markReady(v *LeaderInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Load() == v && !c.mu.resigning {
		c.publishLocked(&LeaderInfo{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: true, confirm: v.confirm})
	}
}

// confirmReads makes a majority confirm default reads for the rest of the term. A server that is told to start an election
// does not wait for the lease to expire, and may receive that request late.
func (c *leaderTracker) confirmReads() {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.Load()
	if v.Self && !v.confirm {
		c.publishLocked(&LeaderInfo{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: v.Ready, confirm: true})
	}
}

// stopReads keeps this server from serving reads as the leader, in this term and in later ones.
func (c *leaderTracker) stopReads() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.resigning = true
	v := c.Load()
	if v.Ready {
		c.publishLocked(&LeaderInfo{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true})
	}
}
