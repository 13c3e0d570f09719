// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The test fails if every request for a report waits for a partition that has no leader.
func TestOnlyTheFirstReportWaitsForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Replica{opts: Options{RetryWindow: time.Minute}}
		r.leaderInfo.init(nil)
		start := time.Now()
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := r.askPrefixReport(ctx); err == nil {
				t.Error("a partition without a leader has reported")
			}
			cancel()
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("ten requests took %v", took)
		}
		if r.claims.silence.Load().lasts(&LeaderInfo{ID: "a", Addr: "a:8300"}) {
			t.Error("a new leader would not be asked")
		}
	})
}
