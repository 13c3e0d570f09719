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
// does not blame its disk. Its times are comparable only with each other. Unless it is started, it follows the system's.
type clock struct {
	mu    sync.Mutex
	timer *time.Timer
	limit time.Time     // the clock stands still from this system time until the next tick; zero while it does not tick
	lost  time.Duration // in earlier pauses
}

func (c *clock) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit, c.timer = time.Now().Add(2*clockTick), time.AfterFunc(clockTick, c.tick)
}

func (c *clock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = time.Time{}
	c.timer.Stop()
}

func (c *clock) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.limit.IsZero() {
		return
	}
	now := time.Now()
	c.lost += max(now.Sub(c.limit), 0)
	c.limit = now.Add(2 * clockTick)
	c.timer.Reset(clockTick)
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if !c.limit.IsZero() && now.After(c.limit) {
		now = c.limit
	}
	return now.Add(-c.lost)
}

func (c *clock) since(t time.Time) time.Duration { return c.now().Sub(t) }
