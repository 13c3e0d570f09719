// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
)

// A currentView publishes the View. Readers take no lock. Replica.refreshView decides who the leader is, and the methods
// here decide whether and how this server serves reads while it leads.
type currentView struct {
	latest   atomic.Pointer[View]
	leaderOf func(term uint64) feature.Leader // for views that are ready

	mu struct {
		sync.Mutex      // serializes the writers of latest
		resigning  bool // no view becomes ready any more
	}
	claimed    chan struct{} // wakeWatcher → watchLeader; depth 1; never closed
	catchingUp atomic.Bool   // Replica.catchUp is running
}

func (c *currentView) init(leaderOf func(term uint64) feature.Leader) {
	c.leaderOf = leaderOf
	c.claimed = make(chan struct{}, 1)
	c.latest.Store(&View{Changed: make(chan struct{})})
}

// Load returns the view. It does not block.
func (c *currentView) Load() *View { return c.latest.Load() }

// wakeWatcher requests a refresh. The transport calls it when a server claims a newer term.
func (c *currentView) wakeWatcher() {
	select {
	case c.claimed <- struct{}{}:
	default:
	}
}

// publishLocked replaces the view with v.
func (c *currentView) publishLocked(v *View) {
	v.Changed = make(chan struct{})
	if v.Ready {
		v.leader = c.leaderOf(v.Term)
	}
	old := c.latest.Swap(v)
	close(old.Changed)
}

// markReady lets the leader serve reads, unless v has been replaced or the server is resigning.
func (c *currentView) markReady(v *View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Load() == v && !c.mu.resigning {
		c.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: true, confirm: v.confirm})
	}
}

// confirmReads makes a majority confirm default reads for the rest of the term. A server that is told to start an election
// does not wait for the lease to expire, and may receive that request late.
func (c *currentView) confirmReads() {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.Load()
	if v.Self && !v.confirm {
		c.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: v.Ready, confirm: true})
	}
}

// stopReads keeps this server from serving reads as the leader, in this term and in later ones.
func (c *currentView) stopReads() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.resigning = true
	v := c.Load()
	if v.Ready {
		c.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true})
	}
}
