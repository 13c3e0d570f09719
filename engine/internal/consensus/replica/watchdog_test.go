// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The test fails if the watchdog polls on a follower, stays armed on an idle leader, or misses an election or a write.
func TestWatchdogPollsOnlyOnLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var needs atomic.Int64
		var inspections atomic.Int64
		r, stop, elected := &Replica{writing: make(chan struct{}, 1)}, make(chan struct{}), make(chan struct{})
		defer close(stop)
		r.fresh.init(time.Minute)
		r.leaderInfo.latest.Store(&LeaderInfo{Changed: elected})
		go newWatchdog(r).poll(stop, func(time.Time) vigilance {
			inspections.Add(1)
			return vigilance(needs.Load())
		})
		expect := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			inspections.Store(0)
			synctest.Sleep(time.Second)
			if got := inspections.Load(); got != want {
				t.Errorf("%s: %d inspections in a second, want %d", when, got, want)
			}
		}
		expect("as a follower", 0)
		needs.Store(int64(armed))
		r.leaderInfo.latest.Store(&LeaderInfo{Self: true})
		close(elected)
		expect("as the leader", int64(time.Second/watchdogTick))
		needs.Store(int64(resting))
		const atRest = int64(time.Second / contactInterval)
		expect("after the last write", 1+atRest)
		expect("at rest", atRest)
		r.armWatchdog()
		expect("after a write that completes", 1+atRest)
		r.armWatchdog()
		synctest.Wait()
		needs.Store(int64(armed))
		expect("during a write that hangs", int64(time.Second/watchdogTick))
		needs.Store(int64(asleep))
		expect("after stepping down", 1)
		r.armWatchdog()
		expect("as a follower again", 0)
	})
}
