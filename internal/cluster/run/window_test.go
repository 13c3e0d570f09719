// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestWindow rolls 100 nodes in virtual time. Each takes a minute, or fails after an hour.
func TestWindow(t *testing.T) {
	var names []string
	for i := range 100 {
		names = append(names, strconv.Itoa(i))
	}
	for name, tc := range map[string]struct {
		down, broken []string
		maxFailures  int
		// rounds is when the last working node has finished.
		rounds, failed, untouched int
	}{
		"all work":                      {rounds: 10},
		"one is down":                   {down: []string{"x"}, broken: []string{"x"}, maxFailures: 1, rounds: 10, failed: 1},
		"one hangs and keeps its place": {broken: names[:1], maxFailures: 1, rounds: 11, failed: 1},
		"one is repaired first":         {down: []string{"x"}, rounds: 11},
		"too many are down":             {down: []string{"x"}, broken: []string{"x"}, failed: 1, untouched: 100},
		"the change breaks all":         {broken: names, maxFailures: 2, failed: 12, untouched: 88},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var rounds atomic.Int64
				w := window{size: 10, maxFailures: tc.maxFailures, down: tc.down, disturbed: names}
				failed, untouched := w.run(t.Context(), func(_ context.Context, name string) error {
					if slices.Contains(tc.broken, name) {
						time.Sleep(time.Hour)
						return context.DeadlineExceeded
					}
					time.Sleep(time.Minute)
					rounds.Store(int64(time.Since(start) / time.Minute))
					return nil
				})
				if int(rounds.Load()) != tc.rounds || len(failed) != tc.failed || len(untouched) != tc.untouched {
					t.Errorf("%d rounds, %d failed and %d untouched nodes", rounds.Load(), len(failed), len(untouched))
				}
			})
		})
	}
}
