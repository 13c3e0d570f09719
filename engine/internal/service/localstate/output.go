// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"math/rand/v2"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Many checks print a time or a counter, and each write of their output wakes the watchers of their service. So an output
// waits for half to one and a half times the configured interval, unless the check is written earlier for another reason.

const (
	// reasonInterval replaces a longer interval for the first output of a check that does not pass. A new check is critical, so
	// no change of its status would report why it stays so.
	reasonInterval = 40 * time.Second
	// maxOutputInterval keeps the delay from overflowing.
	maxOutputInterval = 365 * 24 * time.Hour
)

// deferOutputLocked schedules the write of a check's new output, unless one is scheduled.
func (a *Agent) deferOutputLocked(c *check, firstReason bool) {
	k := checkKey(c.def.CheckID)
	interval := min(a.mu.outputInterval, maxOutputInterval)
	switch {
	case c.deferred != nil:
		return
	case interval == 0:
		a.mu.clock++
		a.markLocked(k, c.def.ServiceID, true, true)
		return
	case firstReason:
		interval = min(interval, reasonInterval)
	}
	var timer *time.Timer
	timer = time.AfterFunc(interval/2+rand.N(interval), func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if c.deferred != timer { // it was stopped too late
			return
		}
		c.deferred = nil
		// A pending write must keep the token that it has borrowed. If it misses this output, the next comparison notices.
		if a.mu.pending[k] == nil {
			a.mu.clock++
			a.markLocked(k, c.def.ServiceID, true, true)
		}
	})
	c.deferred = timer
}

func (c *check) endDeferral() {
	if c.deferred != nil {
		c.deferred.Stop()
		c.deferred = nil
	}
}

// setOutputIntervalLocked changes the interval, also for the outputs that are waiting.
func (a *Agent) setOutputIntervalLocked(interval time.Duration) {
	if interval == a.mu.outputInterval {
		return
	}
	a.mu.outputInterval = interval
	for _, c := range a.mu.checks {
		if c.deferred != nil {
			c.endDeferral()
			a.deferOutputLocked(c, false)
		}
	}
}

// checkSyncedLocked reports whether the catalog's entry of a check needs no write now.
func (a *Agent) checkSyncedLocked(c *check, listed *api.HealthCheck) bool {
	ours := a.healthLocked(c)
	if c.deferred != nil {
		ours.Output = listed.Output
	}
	return sameCheck(&ours, listed)
}
