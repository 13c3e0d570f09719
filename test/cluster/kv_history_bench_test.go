// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"testing"
	"time"
)

// BenchmarkKVRestore is how long it takes to get 100,000 deleted keys back; use -benchtime 3x.
func BenchmarkKVRestore(b *testing.B) {
	c := New(b, Options{Configure: production})
	c.awaitKVHistory()
	var longest, slowest time.Duration
	for b.Loop() {
		took, write := c.deleteAndRestore(100_000, valueBytes, c.rewind)
		longest, slowest = max(longest, took), max(slowest, write)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(longest.Seconds(), "s-longest-restore")
	b.ReportMetric(float64(slowest.Milliseconds()), "ms-slowest-write")
}

// BenchmarkKVUndo is how long other writes wait while the deletion of a million small keys is undone; use -benchtime 1x. The three
// servers share this process, and so its garbage collector.
func BenchmarkKVUndo(b *testing.B) {
	c := New(b, Options{Configure: production})
	c.awaitKVHistory()
	var longest, slowest time.Duration
	for b.Loop() {
		took, write := c.deleteAndRestore(1_000_000, 48, c.undo)
		longest, slowest = max(longest, took), max(slowest, write)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(longest.Seconds(), "s-longest-undo")
	b.ReportMetric(float64(slowest.Milliseconds()), "ms-slowest-write")
}
