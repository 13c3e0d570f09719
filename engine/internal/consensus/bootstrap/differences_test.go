// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A difference is reported once it has lasted, and until it disappears.
func TestDifferencesLast(t *testing.T) {
	var d Differences
	now := time.Now()
	moved, gone := api.Problem{What: "b has moved"}, api.Problem{What: "c has failed"}
	for _, tc := range []struct {
		after time.Duration
		found []api.Problem
		told  int
	}{
		{0, []api.Problem{moved, gone}, 0},
		{30 * time.Second, []api.Problem{gone}, 0},
		{60 * time.Second, []api.Problem{moved, gone}, 1},
		{61 * time.Second, nil, 0},
		{130 * time.Second, []api.Problem{gone}, 0},
	} {
		d.update(tc.found, now.Add(tc.after))
		if got := d.Problems(); len(got) != tc.told {
			t.Errorf("after %v: %v", tc.after, got)
		}
	}
}
