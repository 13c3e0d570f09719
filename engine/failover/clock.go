// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"sync"
	"time"
)

// clockTick is how often a clock checks that the process runs. A pause counts for at most two ticks.
const clockTick = 25 * time.Millisecond

// A clock advances only while the process runs. All stall timers read it, so that a stopped process or a paused machine
// does not blame its disk. Its times are comparable only with each other.
//
// It ticks only while its owner has work in flight. Otherwise there is no stall to time, and it follows the system's clock.
type clock struct {
	owner *sync.Mutex // guards the owner's work; locked before mu

	mu         sync.Mutex
	idleLocked func() bool // reports whether the owner has no work in flight; nil unless the clock is started
	timer      *time.Timer
	limit      time.Time     // the clock stands still from this system time until the next tick; zero while it does not tick
	lost       time.Duration // in earlier pauses
}

// start starts the clock. It calls idleLocked with owner locked. That function must not read the clock.
func (c *clock) start(owner *sync.Mutex, idleLocked func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owner, c.idleLocked = owner, idleLocked
	c.limit, c.timer = time.Now().Add(2*clockTick), time.AfterFunc(clockTick, c.tick)
}

func (c *clock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleLocked, c.limit = nil, time.Time{}
	c.timer.Stop()
}

// begin returns the start time of new work, and makes the clock tick. The caller has locked owner, and records the work
// before it unlocks it.
func (c *clock) begin() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idleLocked != nil && c.limit.IsZero() {
		c.limit = time.Now().Add(2 * clockTick)
		c.timer.Reset(clockTick)
	}
	return c.nowLocked()
}

// tick accounts for a pause, and schedules the next tick unless the owner is idle.
func (c *clock) tick() {
	// A busy owner counts as not idle. Waiting for it would look like a pause, and delay the stall timers.
	locked := c.owner.TryLock()
	if locked {
		defer c.owner.Unlock()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.limit.IsZero() {
		return
	}
	now := time.Now()
	c.lost += max(now.Sub(c.limit), 0)
	if locked && c.idleLocked() {
		c.limit = time.Time{}
		return
	}
	c.limit = now.Add(2 * clockTick)
	c.timer.Reset(clockTick)
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *clock) nowLocked() time.Time {
	now := time.Now()
	if !c.limit.IsZero() && now.After(c.limit) {
		now = c.limit
	}
	return now.Add(-c.lost)
}

func (c *clock) since(t time.Time) time.Duration { return c.now().Sub(t) }
