// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package live

import (
	"testing"
	"time"
)

func TestProbeRepeats(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		took       roundTrip
		done, want int
	}{
		"a steady link":        {roundTrip{27 * ms, 26 * ms}, 0, 0},
		"a link became slower": {roundTrip{226 * ms, 51 * ms}, 0, 1},
		"the kernel follows":   {roundTrip{226 * ms, 120 * ms}, 4, 5},
		"it has caught up":     {roundTrip{226 * ms, 190 * ms}, 4, 0},
		"a busy process":       {roundTrip{226 * ms, ms}, maxRepeats, 0},
	} {
		if got := tc.took.repeats(tc.done); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}
