// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// skipTicks simulates a pause of the process, which runs no timer.
func (c *clock) skipTicks(pause time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer.Reset(pause)
}

func (c *clock) ticks() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.limit.IsZero()
}

// The test fails if the clocks never stop, if a write does not restart them, or if they stop during a stall.
func TestClocksTickOnlyDuringWork(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		expect := func(when string, want bool) {
			t.Helper()
			if log, side := m.log.clock.ticks(), m.side.clock.ticks(); log != want || side != want {
				t.Errorf("%s: the log's clock ticks: %t, the side disk's: %t, want %t", when, log, side, want)
			}
		}
		m.append(1, 1, "a")
		time.Sleep(probeRetry / 2) // between two probes
		expect("while idle", false)

		m.stall.Hang(onData, vfstest.Before)
		m.stall.Hang(onSide, vfstest.Before)
		done := make(chan error, 1) // one, by the append
		go func() { done <- m.try(2, 1, "b") }()
		synctest.Sleep(DefaultThreshold) // a tick that is due now would undo skipTicks
		expect("during a stall", true)

		const pause = 2 * DefaultMaxSync
		m.log.clock.skipTicks(pause)
		m.side.clock.skipTicks(pause)
		time.Sleep(pause + time.Millisecond)
		if stalled := max(m.log.Stalled(), m.side.Overdue()); len(m.fatal) > 0 || stalled > DefaultThreshold+2*clockTick+time.Millisecond {
			t.Errorf("after a pause, the stall has lasted %v, with %d calls of Fatal", stalled, len(m.fatal))
		}
		m.stall.Release()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// The test fails if a tick stops the clock without the owner's lock, and hangs if it waits for the lock.
func TestClockDoesNotWaitForItsOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c clock
		var owner sync.Mutex
		owner.Lock()
		defer owner.Unlock()
		c.start(&owner, func() bool { return true })
		defer c.stop()
		start := c.begin()
		time.Sleep(time.Second)
		if got := c.since(start); got != time.Second || !c.ticks() {
			t.Errorf("the clock advanced by %v in a second, and ticks: %t", got, c.ticks())
		}
	})
}
