// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTrailingEntries(t *testing.T) {
	const mb = 1 << 20
	var log logSizes
	if got := log.trailing(500, 10*mb); got != 1 {
		t.Errorf("nothing is known of the log: %d entries are kept, want 1", got)
	}
	for i := range uint64(1000) { // 1,000 small entries, followed by 40 that total 20 MB
		log.add(501+i, 100)
	}
	for i := range uint64(40) {
		log.add(1501+i, mb/2)
	}
	if got := log.trailing(1540, 100*mb); got != 1039 {
		t.Errorf("all that is known fits: %d entries are kept, want 1039", got)
	}
	if got := log.trailing(1540, 10*mb); got < 18 || got > 20 {
		t.Errorf("%d entries of 0.5 MB are kept for 10 MB", got)
	}
	if got := log.trailing(1540, 0); got < 1 || got > 3 {
		t.Errorf("%d entries are kept with a limit of 0 bytes", got)
	}
	log.restored(7 * mb)
	if got := log.trailing(9000, 10*mb); got != 1 {
		t.Errorf("after restoring a snapshot: %d entries are kept, want 1", got)
	}
}

func TestOnlyGrowingLogHasOwnPhase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		schedule := checkSchedule{phase: 100 * ms}
		for i, step := range []struct {
			bytes int64
			want  time.Duration
		}{{0, 250 * ms}, {1, 150 * ms}, {2, 250 * ms}, {2, 100 * ms}, {2, 250 * ms}} {
			got := schedule.pause(step.bytes)
			if got != step.want {
				t.Errorf("pause %d lasts %v, want %v", i, got, step.want)
			}
			time.Sleep(got)
		}
	})
}
