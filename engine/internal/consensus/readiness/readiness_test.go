// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestCatchUp(t *testing.T) {
	log := raft.NewInmemStore()
	if err := log.StoreLogs([]*raft.Log{
		{Index: 3, Term: 1}, {Index: 4, Term: 1},
		{Index: 5, Term: 2, Type: raft.LogNoop}, {Index: 6, Term: 2, Type: raft.LogBarrier}, {Index: 7, Term: 2}, {Index: 8, Term: 2},
	}); err != nil {
		t.Fatal(err)
	}
	done := Progress{Term: 2, Commit: Position{2, 6}, Dispatched: 6, Applied: 4}
	// Only the last step of each case has caught up.
	for name, steps := range map[string][]Progress{
		"only heartbeats":         {{Term: 2, Commit: Position{2, 0}}, done},
		"deposed leader":          {{Term: 2, Commit: Position{1, 4}, Dispatched: 4, Applied: 4}, done},
		"nothing of its own term": {{Term: 2, Commit: Position{2, 3}, Dispatched: 3, Applied: 3}, done},
		"entries are missing":     {{Term: 2, Commit: Position{2, 6}, Dispatched: 4, Applied: 4}, done},
		"queued, not applied":     {{Term: 2, Commit: Position{2, 6}, Dispatched: 6, Applied: 3}, done},
		"the leader changes":      {{Term: 1, Commit: Position{1, 4}}, done},
		"continuous writes":       {{Term: 2, Commit: Position{2, 7}}, {Term: 2, Commit: Position{2, 8}, Dispatched: 7, Applied: 7}},
		"commands in a snapshot":  {{Term: 2, Commit: Position{2, 6}, Snapshot: Position{1, 4}, Dispatched: 6}},
		"installed snapshot":      {{Term: 2, Commit: Position{2, 20}}, {Term: 2, Commit: Position{2, 20}, Snapshot: Position{2, 30}, Dispatched: 30}},
		"snapshot of an old term": {{Term: 2, Commit: Position{2, 2}, Snapshot: Position{1, 2}, Dispatched: 2}, done},
	} {
		var c CatchUp
		for i, p := range steps {
			if got := c.Done(p, log); got != (i == len(steps)-1) {
				t.Errorf("%s, step %d: done is %t", name, i, got)
			}
		}
	}
}

func TestContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewContact(6 * time.Second)
		var calls atomic.Int32
		watch := func() { c.AfterLoss(func() { calls.Add(1) }) }
		silence := func(what string, d time.Duration, want int32) {
			t.Helper()
			time.Sleep(d)
			c.Update(time.Time{})
			synctest.Wait()
			if got := calls.Load(); got != want {
				t.Errorf("%s: %d calls, want %d", what, got, want)
			}
		}
		watch()
		silence("before the first leader", time.Minute, 0)
		for range 3 {
			c.Update(time.Now())
			silence("an election", 5*time.Second, 0)
		}
		silence("an outage", time.Second, 1)
		watch()
		silence("a watch that starts during the outage", 0, 2)
		c.Update(time.Now())
		watch()
		silence("after the outage", time.Second, 2)
	})
}
