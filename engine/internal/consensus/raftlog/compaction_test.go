// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import "testing"

func TestLimitOfTheLog(t *testing.T) {
	const mb, gb, tb = 1 << 20, 1 << 30, 1 << 40
	for name, c := range map[string]struct {
		room           usage
		keep           int64
		snapshot, full bool
	}{
		"a disk of 1 GB":                  {usage{total: gb, free: 900 * mb, since: 64 * mb}, 64 * mb, false, false},
		"it has grown by its limit":       {usage{total: gb, free: 900 * mb, since: 65 * mb}, 64 * mb, true, false},
		"1 TB and a small state":          {usage{total: tb, free: tb / 2, state: 5 * mb, since: 200 * mb}, 256 * mb, false, false},
		"1 TB and a large one":            {usage{total: tb, free: tb / 2, state: 8 * gb, since: 7 * gb}, 8 * gb, false, false},
		"the size is not known":           {usage{since: 257 * mb}, 256 * mb, true, false},
		"little space for a snapshot":     {usage{total: gb, free: 300 * mb, state: 90 * mb, since: 9 * mb}, 8 * mb, true, false},
		"no space for a snapshot":         {usage{total: gb, free: 160 * mb, state: 100 * mb, since: 1}, 0, true, true},
		"nothing that could be compacted": {usage{total: gb, free: 10 * mb, state: 100 * mb}, 0, false, true},
		"a little more is not enough":     {usage{total: gb, free: 170 * mb, state: 100 * mb, full: true}, 0, false, true},
		"enough space again":              {usage{total: gb, free: 190 * mb, state: 100 * mb, full: true}, 8 * mb, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := c.room.decide()
			if d.keep != c.keep || d.snapshot != c.snapshot || d.full != c.full {
				t.Errorf("%+v: %+v, want keep %d, snapshot %v, full %v", c.room, d, c.keep, c.snapshot, c.full)
			}
		})
	}
}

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
