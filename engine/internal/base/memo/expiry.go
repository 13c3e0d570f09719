// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import "time"

// A cache counts time in sweeps, so that a hit need not read the clock.
const (
	sweepInterval = 10 * time.Second
	// A value that was requested only once, as by an export, expires after 20 to 30 seconds.
	onceSweeps = 3
	// Any other one outlasts the longest blocking query, because its next version is built from it.
	reusedSweeps = 70
)

// expired reports whether an entry's value is to be discarded in a sweep.
func (e *entry) expired(sweep int) bool {
	if e.requests > 1 {
		return sweep-e.requested >= reusedSweeps
	}
	return sweep-e.requested >= onceSweeps
}

// scheduleSweepLocked starts the timer, unless it runs or nothing is retained.
func (c *Cache) scheduleSweepLocked() {
	if !c.mu.sweeping && c.mu.used.Len() > 0 {
		c.mu.sweeping = true
		time.AfterFunc(sweepInterval, c.sweep)
	}
}

func (c *Cache) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.sweeping = false
	c.mu.sweeps++
	for place := c.mu.used.Front(); place != nil; {
		e, _ := place.Value.(*entry)
		place = place.Next()
		if e.expired(c.mu.sweeps) {
			c.evictLocked(e)
		}
	}
	c.tidyLocked()
}
