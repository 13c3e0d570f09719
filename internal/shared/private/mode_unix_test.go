// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package private

import "testing"

func TestProvided(t *testing.T) {
	for _, tc := range []struct {
		owner, group, user int
		want               bool
	}{
		{0, 1000, 100, true}, {0, 0, 100, true}, {0, 1000, 0, true},
		{0, 0, 0, false}, {0, 50, 100, false}, {100, 1000, 100, false}, {7, 1000, 100, false},
	} {
		if got := provided(tc.owner, tc.group, tc.user, []int{0, 1000}); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
	}
}
