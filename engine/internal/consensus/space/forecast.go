// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package space

import "time"

const (
	// forecastWindow is about the time over which a Forecast averages.
	forecastWindow = 8 * time.Second
	// maxTimeLeft caps the estimate for data that hardly grows.
	maxTimeLeft = 30 * 24 * time.Hour
)

// A Forecast estimates when a data disk will refuse new data. The zero value has no samples.
type Forecast struct {
	since, at time.Time // of the first and the latest sample
	// The next snapshot is bounded by both the log and the data. These are the free space less each bound.
	log, data decline
}

// A decline is how fast a number of bytes falls.
type decline struct {
	bytes int64
	rate  float64 // per second
}

func (d *decline) sample(bytes int64, elapsed, window time.Duration) {
	if elapsed > 0 {
		d.rate += (float64(d.bytes-bytes) - d.rate*elapsed.Seconds()) / window.Seconds()
	}
	d.bytes = bytes
}

// Sample adds a sample, and returns the time left. That is 0 unless the spare space shrinks, and 1 ns once it is used up.
func (f *Forecast) Sample(now time.Time, u Usage) time.Duration {
	if f.since.IsZero() {
		f.since = now
		f.at = now
	}
	elapsed := now.Sub(f.at)
	window := max(min(now.Sub(f.since), forecastWindow), elapsed)
	f.at = now
	f.log.sample(u.Free+u.Evidence-u.Snapshot-u.Since, elapsed, window)
	f.data.sample(u.Free+u.Evidence-u.Data, elapsed, window)

	budget := Plan(u)
	rate := min(f.log.rate, f.data.rate)
	switch {
	case budget.Full:
		return time.Nanosecond
	case rate < 1, u.Total == 0:
		return 0
	}
	// The disk is full when both bounds have reached its end.
	seconds := max(float64(f.log.bytes-nextSegment)/f.log.rate, float64(f.data.bytes-nextSegment)/f.data.rate)
	return max(time.Duration(min(seconds, maxTimeLeft.Seconds())*float64(time.Second)), time.Nanosecond)
}
