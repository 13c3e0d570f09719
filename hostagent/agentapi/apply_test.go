// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"testing"
	"time"
)

func TestApply(t *testing.T) {
	mine := Applying{ID: "1", By: "me"}
	for _, tc := range []struct {
		name   string
		now    Applying
		silent time.Duration
		c      Apply
		want   string
		heard  bool
	}{
		{"no current apply", Applying{}, time.Hour, Apply{ID: "1"}, "1", true},
		{"heartbeat of the current apply", mine, time.Second, Apply{ID: "1"}, "1", true},
		{"another apply is in progress", mine, time.Second, Apply{ID: "2"}, "1", false},
		{"the current apply timed out", mine, time.Minute + 1, Apply{ID: "2"}, "2", true},
		{"the current apply is known to be dead", mine, time.Second, Apply{ID: "2", Instead: "1"}, "2", true},
		{"another one is known to be dead", mine, time.Second, Apply{ID: "2", Instead: "3"}, "1", false},
		{"the current apply finishes", mine, time.Second, Apply{ID: "1", Over: true}, "", false},
		{"a replaced apply finishes", mine, time.Hour, Apply{ID: "2", Over: true}, "1", false},
	} {
		if got, heard := tc.now.Next(tc.silent, tc.c); got.ID != tc.want || heard != tc.heard {
			t.Errorf("%s: %+v, %t", tc.name, got, heard)
		}
	}
}
