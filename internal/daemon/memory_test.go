// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"runtime"
	"testing"
)

func TestGCPercent(t *testing.T) {
	for _, tc := range []struct {
		name          string
		live, scanned uint64 // MiB
		want          int
	}{
		{"before the first collection", 0, 0, 300},
		{"no data", 16, 4, 300},
		{"a few values", 64, 8, 100},
		{"large values", 150, 25, 50},
		{"small values", 150, 75, 150},
		{"only pointers", 100, 100, 300},
		{"more pointers", 500, 500, 100},
		{"a huge heap", 1 << 20, 1 << 20, 50},
	} {
		if got := gcPercent(tc.live<<20, tc.scanned<<20); got != tc.want {
			t.Errorf("%s: the heap may grow by %d %%, want %d", tc.name, got, tc.want)
		}
	}
}

func TestNextCollection(*testing.T) {
	for range 3 {
		collected := nextCollection()
		runtime.GC()
		<-collected
	}
}
