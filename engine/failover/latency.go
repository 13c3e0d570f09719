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
	return max(l.mu.writes.median(), l.stalledLocked(time.Now()))
}
