// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// Latency is a histogram of write latencies. Add is on the write path, so it neither locks nor allocates. The sampler
// is the only reader.
//
// Buckets are linear within each power of two, which gives a precision of one part in 16. A Prometheus histogram could
// count just as well, but it keeps no maximum and can be read only through its wire format.
type Latency struct {
	counts [buckets]atomic.Uint64 // cumulative
	peak   atomic.Int64           // maximum since the last take, in ns
}

const (
	subBits  = 4
	perPower = 1 << subBits
	// The buckets cover 1 µs to 134 s. The last bucket also counts longer durations.
	buckets = (27 - subBits + 1) * perPower
)

// Add records one write.
func (l *Latency) Add(d time.Duration) {
	l.counts[bucketOf(d)].Add(1)
	for {
		old := l.peak.Load()
		if int64(d) <= old || l.peak.CompareAndSwap(old, int64(d)) {
			return
		}
	}
}

func bucketOf(d time.Duration) int {
	us := uint64(max(d.Microseconds(), 0))
	if us < perPower {
		return int(us)
	}
	shift := bits.Len64(us) - subBits - 1
	return min(shift*perPower+int(us>>shift), buckets-1)
}

// upper returns the upper bound of a bucket.
func upper(bucket int) time.Duration {
	if bucket < perPower {
		return time.Duration(bucket+1) * time.Microsecond
	}
	shift := bucket/perPower - 1
	return time.Duration((bucket%perPower+perPower+1)<<shift) * time.Microsecond
}

// distribution is the latency distribution of one interval.
type distribution struct {
	counts [buckets]uint64
	total  uint64
	peak   time.Duration
}

// take fills s with the writes that were added since the counts in seen, and updates seen.
func (l *Latency) take(seen *[buckets]uint64, s *distribution) {
	*s = distribution{peak: time.Duration(l.peak.Swap(0))}
	for i := range l.counts {
		n := l.counts[i].Load()
		s.counts[i] = n - seen[i]
		s.total += s.counts[i]
		seen[i] = n
	}
}

func (s *distribution) merge(o *distribution) {
	for i, n := range o.counts {
		s.counts[i] += n
	}
	s.total += o.total
	s.peak = max(s.peak, o.peak)
}

// quantile returns the q-quantile in milliseconds, or NaN if there were no writes.
func (s *distribution) quantile(q float64) float64 {
	if s.total == 0 {
		return math.NaN()
	}
	rank := uint64(math.Ceil(q * float64(s.total)))
	var seen uint64
	for i, n := range s.counts {
		if seen += n; seen >= max(rank, 1) {
			// Use the bucket's upper bound, capped at the maximum.
			return min(milliseconds(upper(i)), s.max())
		}
	}
	return s.max()
}

// max returns the maximum latency in milliseconds. A write may be counted in one interval and its peak in the next, so
// the result is at least the lower bound of the highest non-empty bucket.
func (s *distribution) max() float64 {
	if s.total == 0 {
		return math.NaN()
	}
	for i := buckets - 1; i > 0; i-- {
		if s.counts[i] > 0 {
			return max(milliseconds(s.peak), milliseconds(upper(i-1)))
		}
	}
	return milliseconds(s.peak)
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
