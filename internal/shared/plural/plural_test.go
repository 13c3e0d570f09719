// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plural

import "testing"

func TestCount(t *testing.T) {
	for n, want := range []string{"0 voters", "1 voter", "2 voters"} {
		if got := Count(n, "voter"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
