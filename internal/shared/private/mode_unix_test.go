// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package private

import "testing"

func TestProvided(t *testing.T) {
	if !provided(0o440, 0, 0, 0, []int{0}) {
		t.Error("root cannot use a read-only secret")
	}
	for _, tc := range []struct {
		owner, group, user int
		want               bool
	}{
		{0, 1000, 100, true}, {0, 0, 100, true}, {0, 1000, 0, true},
		{0, 0, 0, false}, {0, 50, 100, false}, {100, 1000, 100, false}, {7, 1000, 100, false},
	} {
		if got := provided(0o640, tc.owner, tc.group, tc.user, []int{0, 1000}); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
	}
}
