// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import (
	"testing"
	"time"
)

func TestLag(t *testing.T) {
	var lag Lag
	for _, step := range []struct {
		name            string
		commit, applied uint64
		received, want  int64
	}{
		{"up to date", 10, 10, 1, 1},
		{"idle", 10, 10, 2, 2},
		{"no appends arrive", 10, 10, 2, 2},
		{"stalled", 20, 10, 3, 2},
		{"one step behind", 30, 20, 4, 3},
		{"still one step behind", 40, 35, 5, 4},
		{"caught up", 50, 50, 6, 6},
	} {
		if got := lag.CurrentAsOf(Commit{step.commit, time.Unix(step.received, 0)}, step.applied).Unix(); got != step.want {
			t.Errorf("%s: current as of %d, want %d", step.name, got, step.want)
		}
	}
}
