// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"time"
)

// condition is a fault of a server's disks. It persists across restarts of the process.
type condition struct {
	effect effect
	began  time.Time
	begin  func(*disks) (end func())
	end    func()
}

// effect classifies how a condition affects a server.
type effect int

const (
	// disables may keep the server from working.
	disables effect = iota
	// slows only delays flushes. The server must keep working.
	slows
	// stalls hangs the writes to the data disk. A server with a side disk must keep working.
	stalls
)

// armTime is the time that a server is allowed, after a start or a fault, to become able to fail over.
const armTime = 20 * time.Second

// addCondition applies a condition to the server's disks, and returns a function that removes it.
func (s *server) addCondition(e effect, begin func(*disks) (end func())) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &condition{effect: e, began: time.Now(), begin: begin, end: begin(s.mu.now.disks)}
	s.mu.conditions[c] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.conditions, c)
		if s.mu.well = time.Now(); e != slows {
			s.mu.impaired = s.mu.well
		}
		c.end()
	}
}

// healthySince reports whether the process has been serving since t, without a fault that excuses it from working.
func (s *server) healthySince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conditions {
		switch armed := c.began.Add(-armTime); {
		case c.effect == disables, c.effect == stalls && (!s.w.side || s.w.tinyJournal):
			return false
		case c.effect == stalls && armed.Before(t):
			t = armed
		}
	}
	return s.mu.now.program != nil && !s.mu.now.since.After(t) && !s.mu.impaired.After(t) && len(s.mu.damaged) == 0
}

// stalledSince reports whether the data disk has been hanging since t.
func (s *server) stalledSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conditions {
		if c.effect == stalls && !c.began.After(t) {
			return true
		}
	}
	return false
}

// downSince reports whether no process has been serving since t.
func (s *server) downSince(t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.now.program == nil && !s.mu.now.since.After(t)
}

// hasDiskFault reports whether the disks have a fault now.
func (s *server) hasDiskFault() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conditions) > 0
}

// hadRecentDiskFault reports whether the disks have a fault or had one in the last minute, so that the engine may still be
// affected.
func (s *server) hadRecentDiskFault() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conditions) > 0 || time.Since(s.mu.well) < time.Minute
}

// mayExit reports whether the disks have or recently had a fault that is worse than slowness.
func (s *server) mayExit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conditions {
		if c.effect != slows {
			return true
		}
	}
	return time.Since(s.mu.impaired) < time.Minute
}
