// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"slices"
	"testing"
)

func TestMemoryIsReleasedWhenIdle(t *testing.T) {
	for _, tc := range []struct {
		name      string
		live      uint64   // in MiB
		allocated []uint64 // MiB in each interval
		want      []int    // the intervals after which memory is released
	}{
		{"once after a burst", 100, []uint64{500, 1, 1, 1, 1, 1, 1, 1}, []int{4}},
		{"not between bursts", 100, []uint64{500, 1, 1, 1, 500, 1, 1, 1}, nil},
		{"not under load", 100, []uint64{9, 9, 9, 9, 9, 9, 9, 9}, nil},
		{"not without garbage", 100, []uint64{0, 0, 0, 0, 0, 0, 0, 0}, nil},
		{"for garbage that adds up", 100, []uint64{8, 8, 8, 8, 8, 8, 8, 8}, []int{3, 7}},
		{"not for a small part of a large heap", 5000, []uint64{500, 1, 1, 1, 1, 1, 1, 1}, nil},
	} {
		var r releaser
		var total uint64
		var got []int
		for i, allocated := range tc.allocated {
			total += allocated << 20
			if r.due(total, tc.live<<20) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}
