// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"sync/atomic"
	"time"
)

const (
	// maxSlowdown is the factor by which a backlog of large writes may slow down small ones.
	maxSlowdown = 3
	// maxHold is the longest that the throttle holds back large writes. They can therefore use the window at least once
	// per 250 ms, which is 8 MiB/s.
	maxHold = 250 * time.Millisecond
	// contentionTTL is how long a backlog, or a small write that competes with it, is remembered.
	contentionTTL = time.Second
)

// A throttle slows down a backlog of large writes when that backlog delays small writes. Limiting large writes to a share
// of the window is not enough: a single one in flight occupies the disks, the network and the CPUs that a small write
// needs.
//
// It adjusts how long a completed large write keeps its part of the window, until two thirds of the small writes meet the
// target. Concurrent updates may overwrite each other, which only loses a sample.
type throttle struct {
	usual   atomic.Int64 // the median duration of a small write without a backlog, or 0
	hold    atomic.Int64 // a duration
	backlog atomic.Int64 // when large writes were last seen waiting, in Unix nanoseconds
	sampled atomic.Int64 // when hold was last adjusted, likewise
}

// observe records the duration of a small write that was applied.
func (t *throttle) observe(took time.Duration, now time.Time) {
	usual := time.Duration(t.usual.Load())
	switch {
	case usual == 0 || took < usual/4: // the first writes may have waited for a leader
		t.usual.Store(int64(took))
	case recent(&t.backlog, now):
		hold := t.current(now)
		if took > maxSlowdown*usual {
			hold = min(hold*9/8+time.Millisecond, maxHold)
		} else {
			hold = max((hold-time.Millisecond/2)*16/17, 0) // a decrease is half as large as an increase
		}
		t.hold.Store(int64(hold))
		t.sampled.Store(now.UnixNano())
	case took > usual:
		t.usual.Store(int64(usual + usual/16))
	case took < usual:
		t.usual.Store(int64(usual - usual/17))
	}
}

// delay records a backlog, and returns how long the next large write has to wait.
func (t *throttle) delay(now time.Time) time.Duration {
	t.backlog.Store(now.UnixNano())
	return t.current(now)
}

func (t *throttle) current(now time.Time) time.Duration {
	if !recent(&t.sampled, now) {
		return 0
	}
	return time.Duration(t.hold.Load())
}

func recent(at *atomic.Int64, now time.Time) bool {
	return time.Duration(now.UnixNano()-at.Load()).Abs() < contentionTTL // the clock may be set back
}
