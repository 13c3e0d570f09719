// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"math/bits"
	"time"
)

const (
	// minHedge is the shortest automatic delay before an operation is also written to the side disk.
	minHedge = 10 * time.Millisecond
	// window is the period of latencies from which the delay is computed. It advances in steps of half its length.
	window = 10 * time.Second
	// assumedThroughput, in bytes per second, applies until a large write has been measured.
	assumedThroughput = 100 << 20
	// largeWrite is the size from which a write is used to measure throughput.
	largeWrite = 256 << 10
)

// A hedge computes the delay H after which an operation is late:
//
//	H = clamp(4 × p99.9 of the last 10 s, 10 ms, threshold ÷ 2) + bytes ÷ throughput
//
// It reads no clock and does no I/O. The log's mutex guards it.
type hedge struct {
	now, before histogram
	turned      time.Time
	base        time.Duration // the clamped term, cached for the recompute interval
	computed    time.Time
	throughput  float64 // bytes per second
	// fixed is Config.Hedge. It replaces the percentile unless it is HedgeAuto.
	fixed time.Duration
}

// concurrent reports whether operations are written to both disks concurrently.
func (h *hedge) concurrent() bool { return h.fixed < 0 }

// recompute bounds how often the percentile is computed.
const recompute = 100 * time.Millisecond

// observe records the latency of an operation of size bytes on the primary. Latencies above the threshold are stalls
// and are ignored, so that one stall does not delay the reaction to the next.
func (h *hedge) observe(now time.Time, took time.Duration, size int, threshold time.Duration) {
	if now.Sub(h.turned) >= window/2 {
		h.before, h.now, h.turned = h.now, histogram{}, now
	}
	if took > threshold {
		return
	}
	h.now.add(took)
	if size >= largeWrite && took > 0 {
		rate := float64(size) / took.Seconds()
		if h.throughput == 0 {
			h.throughput = rate
		} else {
			h.throughput += (rate - h.throughput) / 8
		}
	}
}

// after returns H for an operation of size bytes.
func (h *hedge) after(now time.Time, size int, threshold time.Duration) time.Duration {
	if h.base == 0 || now.Sub(h.computed) >= recompute {
		p := h.now.merge(&h.before).percentile(0.999)
		h.base = max(min(4*p, threshold/2), min(minHedge, threshold/2))
		if h.fixed > 0 {
			h.base = min(h.fixed, threshold/2)
		}
		h.computed = now
	}
	rate := h.throughput
	if rate == 0 {
		rate = assumedThroughput
	}
	return min(h.base, threshold/2) + time.Duration(float64(size)/rate*float64(time.Second))
}

// A histogram counts durations from one microsecond upward, with eight buckets per power of two.
type histogram struct {
	count [8 * 32]uint32
	total uint64
}

func bucket(d time.Duration) int {
	us := uint64(max(d.Microseconds(), 1))
	exp := bits.Len64(us) - 1
	sub := 0
	if exp >= 3 {
		sub = int(us>>(exp-3)) & 7
	} else {
		sub = int(us<<(3-exp)) & 7
	}
	return min(exp*8+sub, 8*32-1)
}

// upper returns the upper bound of a bucket.
func upper(b int) time.Duration {
	exp, sub := b/8, b%8
	return time.Duration(float64(uint64(1)<<exp) * (1 + float64(sub+1)/8) * float64(time.Microsecond))
}

func (h *histogram) add(d time.Duration) {
	h.count[bucket(d)]++
	h.total++
}

func (h *histogram) merge(o *histogram) *histogram {
	m := *h
	for i, n := range o.count {
		m.count[i] += n
	}
	m.total += o.total
	return &m
}

// percentile returns the upper bound of the bucket that contains the p-quantile, or 0 if the histogram is empty.
func (h *histogram) percentile(p float64) time.Duration {
	if h.total == 0 {
		return 0
	}
	want := uint64(p * float64(h.total))
	var seen uint64
	for b, n := range h.count {
		seen += uint64(n)
		if seen > want || seen == h.total {
			return upper(b)
		}
	}
	return 0
}

// A recent holds the last three measured durations, the newest first.
type recent [3]time.Duration

func (r *recent) add(d time.Duration) { *r = recent{d, r[0], r[1]} }

// median returns the median of the three durations. It thereby ignores a single stall, and a single fast call among slow
// ones.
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

// sustained returns the lower latency of the last two calls, so that a single slow call does not count.
func (r *recent) sustained() time.Duration { return min(r[0], r[1]) }

// slownessLocked returns the latency that both disks have in common, or 0 if the configured threshold is well above it. The
// side disk's latency counts twice, because an append may cost the primary two syncs.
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

// thresholdLocked returns the latency at which an operation is overdue.
func (l *Log) thresholdLocked() time.Duration {
	return max(l.mu.threshold, 2*lateFactor*l.slownessLocked())
}

// hedgeAfterLocked returns the delay after which an operation of size bytes is late.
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
	l.mu.mode.primaryResponded(now, &l.mu.calls, l.thresholdLocked())
}
