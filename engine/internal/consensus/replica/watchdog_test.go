// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The test fails if the watchdog polls on a follower, or if an election does not wake it.
func TestWatchdogPollsOnlyOnLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leads atomic.Bool
		var inspections atomic.Int64
		r, stop, elected := &Replica{}, make(chan struct{}), make(chan struct{})
		defer close(stop)
		r.leaderInfo.latest.Store(&LeaderInfo{Changed: elected})
		go newWatchdog(r).poll(stop, func(time.Time) bool {
			inspections.Add(1)
			return leads.Load()
		})
		expect := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			inspections.Store(0)
			time.Sleep(time.Second)
			synctest.Wait()
			if got := inspections.Load(); got != want {
				t.Errorf("%s: %d inspections in a second, want %d", when, got, want)
			}
		}
		expect("as a follower", 0)
		leads.Store(true)
		r.leaderInfo.latest.Store(&LeaderInfo{Self: true})
		close(elected)
		expect("as the leader", int64(time.Second/watchdogTick))
		leads.Store(false)
		expect("after stepping down", 1)
		expect("as a follower again", 0)
	})
}
