// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drill

import (
	"context"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	watchEvery = 100 * time.Millisecond
	watchBound = time.Second // an engine responds from memory
)

// ask queries one engine for its status.
type ask func(ctx context.Context) (api.NodeStores, error)

// A watch polls every engine for the state of its logs.
//
// It runs one goroutine per node until the context of newWatch is done. Its wait method waits for them.
type watch struct {
	began time.Time
	wg    sync.WaitGroup
	mu    struct {
		sync.Mutex
		nodes   []nodeState
		leader  string
		term    uint64 // of the leader
		changes int    // leader changes
		events  []Event
	}
}

// nodeState is the accumulated state of one node.
type nodeState struct {
	name    string
	seen    bool      // responded at least once
	reached bool      // responded to the last poll
	started time.Time // start time of the engine that last responded
	last    counts    // counters in the last response
	total   counts    // since the watch started, across engine restarts
	log     string    // the active log in the last response
	hung    time.Duration
	back    time.Time // when its logs last failed back
}

// counts are totals over a node's stores since its engine started.
type counts struct {
	switches, hedges uint64
	secondary        time.Duration
}

// add accumulates the difference between two responses of one engine. A duration that is still running may be reported
// slightly lower than before.
func (c *counts) add(last, now counts) {
	c.switches += max(now.switches, last.switches) - last.switches
	c.hedges += max(now.hedges, last.hedges) - last.hedges
	c.secondary += max(now.secondary, last.secondary) - last.secondary
}

func newWatch(ctx context.Context, began time.Time, names []string, asks []ask) *watch {
	w := &watch{began: began}
	w.mu.events = []Event{} // encode as [], not null
	for _, n := range names {
		w.mu.nodes = append(w.mu.nodes, nodeState{name: n})
	}
	for i, a := range asks {
		w.once(ctx, i, a)
		w.wg.Go(func() {
			tick := time.NewTicker(watchEvery)
			defer tick.Stop()
			for {
				select {
				case <-tick.C:
					w.once(ctx, i, a)
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return w
}

func (w *watch) wait() { w.wg.Wait() }

func (w *watch) once(ctx context.Context, i int, a ask) {
	bounded, cancel := context.WithTimeout(ctx, watchBound)
	defer cancel()
	n, err := a(bounded)
	if ctx.Err() != nil {
		return // the watch was stopped, which is not the node's failure
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seeLocked(i, n, err, time.Now())
}

// seeLocked records one response of a node.
func (w *watch) seeLocked(i int, n api.NodeStores, err error, now time.Time) {
	s := &w.mu.nodes[i]
	event := func(node, what, why string) {
		w.mu.events = append(w.mu.events, Event{At: now.Sub(w.began), Node: node, What: what, Why: why})
	}
	if err != nil {
		if s.reached {
			s.reached = false
			event(s.name, "unreachable", err.Error())
		}
		return
	}
	log, why, c := logs(n)
	switch {
	case !s.seen:
		s.seen, s.last = true, c
	case !s.reached:
		event(s.name, "reachable", "")
	}
	if !s.started.IsZero() && !s.started.Equal(n.StartedAt) {
		s.last = counts{} // a restarted engine counts from zero
	}
	s.started = n.StartedAt
	// Two switches between polls are a failover and a failback.
	if s.log != "" && (s.log != log || log == api.Primary && c.switches > s.last.switches+1) {
		event(s.name, log, why)
		if log == api.Primary {
			s.back = now
		}
	}
	s.total.add(s.last, c)
	s.reached, s.log, s.last, s.hung = true, log, c, hung(n)
	w.leaderLocked(n, event)
}

// leaderLocked tracks the leader of the newest term that has one.
func (w *watch) leaderLocked(n api.NodeStores, event func(node, what, why string)) {
	p := defaultPartition(&n)
	if p == nil || p.Leader == "" || p.Term <= w.mu.term {
		return
	}
	if w.mu.leader != "" && w.mu.leader != p.Leader {
		w.mu.changes++
		event(p.Leader, "leader", "")
	}
	w.mu.leader, w.mu.term = p.Leader, p.Term
}

// logs aggregates a node's stores. log is secondary if any of them has failed over.
func logs(n api.NodeStores) (log, why string, c counts) {
	log = api.Primary
	for _, st := range n.Stores {
		f := st.Failover
		c.switches += f.SwitchCount
		c.hedges += f.HedgeCount
		c.secondary += time.Duration(f.SecondaryDurationNS)
		if f.Verdict().State == api.LogFailedOver {
			log = api.Secondary
		}
		if f.LastSwitch != nil {
			why = f.LastSwitch.Reason
		}
	}
	return log, why, c
}

// hung returns the longest time that any disk of the node has been unresponsive.
func hung(n api.NodeStores) (longest time.Duration) {
	for _, st := range n.Stores {
		longest = max(longest, time.Duration(st.Failover.HungNS))
	}
	return longest
}

// nodes returns the current leader and state of all nodes.
func (w *watch) nodes() (leader string, all []NodeSecond) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.mu.nodes {
		n := NodeSecond{Name: s.name, Log: s.log, Switches: s.total.switches, Hedges: s.total.hedges, Hung: s.hung}
		if !s.reached {
			n.Log, n.Hung = "", 0
		}
		all = append(all, n)
	}
	return w.mu.leader, all
}

// allOnPrimary reports whether every node responds and has all its logs on their primary disks.
func (w *watch) allOnPrimary() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.mu.nodes {
		if !s.reached || s.log != api.Primary {
			return false
		}
	}
	return true
}

// fill adds the events and per-node results to r. ended is when the stall ended.
func (w *watch) fill(r *Result, ended time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r.Events, r.Leader, r.LeaderChanges = w.mu.events, w.mu.leader, w.mu.changes
	for _, s := range w.mu.nodes {
		n := NodeResult{Name: s.name, Switches: s.total.switches, Hedges: s.total.hedges, Secondary: s.total.secondary}
		switch {
		case s.log == api.Secondary:
			n.Failback = -1
		case s.back.After(ended):
			n.Failback = s.back.Sub(ended)
		}
		r.Nodes = append(r.Nodes, n)
	}
}
