// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import "time"

// A recent holds the last three durations of something, the newest first.
type recent [3]time.Duration

func (r *recent) add(d time.Duration) { *r = recent{d, r[0], r[1]} }

// median ignores a single stall, and a single fast call among slow ones.
func (r *recent) median() time.Duration { return max(min(r[0], r[1]), min(max(r[0], r[1]), r[2])) }

// WriteLatency returns how long a write currently takes to become durable on either disk: the median of the last three, or
// Stalled if that is longer. An idle log keeps its last value. It never waits for a disk.
func (l *Log) WriteLatency() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.mu.writes.median(), l.stalledLocked(l.clock.now()))
}

// UsualLatency is WriteLatency without the write in progress.
func (l *Log) UsualLatency() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.writes.median()
}

// Slow is not stalled. A hedge or a failover helps only if the side disk is much faster than the primary, and leaving an
// epoch costs two syncs. So while both disks are slow, the limits grow with their latency, and the log stays on one disk.

const (
	// lateFactor is how many times its usual latency a call on a slow disk takes before it is late.
	lateFactor = 3
	// maxSlow is the highest latency that the limits follow.
	maxSlow = 5 * time.Second
	// slowHoldFactor is how many syncs a log stays on an equally slow side disk, so that its failback costs a few percent.
	slowHoldFactor = 100
)

// sustained is the latency that the last two calls both had.
func (r *recent) sustained() time.Duration { return min(r[0], r[1]) }

// slownessLocked returns the latency that both disks have in common, or 0 if the configured threshold is well above it.
// The side disk's counts twice, because an append may cost the primary two syncs.
func (l *Log) slownessLocked() time.Duration {
	matters := func(d time.Duration) bool { return 2*lateFactor*d > l.mu.threshold }
	slow := min(l.mu.calls.sustained(), maxSlow)
	if l.side == nil || !matters(slow) {
		return 0
	}
	if slow = min(slow, 2*l.side.latency()); !matters(slow) {
		return 0
	}
	return slow
}

// thresholdLocked is when an operation is overdue.
func (l *Log) thresholdLocked() time.Duration {
	return max(l.mu.threshold, 2*lateFactor*l.slownessLocked())
}

// hedgeAfterLocked is when an operation of size bytes is late.
func (l *Log) hedgeAfterLocked(now time.Time, size int) time.Duration {
	return max(l.mu.hedge.after(now, size, l.mu.threshold), lateFactor*l.slownessLocked())
}

// sideLimitLocked is how long a call on the side disk may take before that disk counts as stalled. One slow call on the
// primary raises it, so that a sudden slowdown of both disks does not close the epoch.
func (l *Log) sideLimitLocked() time.Duration {
	return max(l.thresholdLocked(), lateFactor*min(l.mu.calls[0], maxSlow))
}

// holdLocked is how long the primary must be healthy before a failover ends.
func (l *Log) holdLocked(now time.Time) time.Duration {
	switch slow, primary := l.slownessLocked(), l.mu.calls.sustained(); {
	case slow > 0 && l.side.latency() > primary+primary/8:
		return 0 // the side disk is the slower one
	case now.Sub(l.mu.submitted) > 2*lateFactor*slow:
		return l.mu.mode.hold // a failback delays nothing in an idle log
	default:
		return max(l.mu.mode.hold, slowHoldFactor*slow)
	}
}

// respondedLocked records a call that the primary completed.
func (l *Log) respondedLocked(now time.Time, took time.Duration) {
	l.mu.calls.add(took)
	l.mu.mode.primaryResponded(now, took, l.thresholdLocked())
}
