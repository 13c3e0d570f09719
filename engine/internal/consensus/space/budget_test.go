// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package space

import (
	"math/rand/v2"
	"testing"
)

const mb, gb, tb = 1 << 20, 1 << 30, 1 << 40

func TestLimitOfTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		usage          Usage
		keep           int64
		snapshot, full bool
	}{
		"a disk of 1 GB":                  {Usage{Size: Size{gb, 900 * mb}, Since: 64 * mb}, 64 * mb, false, false},
		"it has grown by its limit":       {Usage{Size: Size{gb, 900 * mb}, Since: 65 * mb}, 64 * mb, true, false},
		"1 TB and a small state":          {Usage{Size: Size{tb, tb / 2}, Snapshot: 5 * mb, Since: 200 * mb}, 256 * mb, false, false},
		"1 TB and a large one":            {Usage{Size: Size{tb, tb / 2}, Snapshot: 8 * gb, Since: 7 * gb}, 8 * gb, false, false},
		"the size is not known":           {Usage{Since: 257 * mb}, 256 * mb, true, false},
		"little space for a snapshot":     {Usage{Size: Size{gb, 300 * mb}, Snapshot: 90 * mb, Since: 9 * mb}, 8 * mb, true, false},
		"no space for a snapshot":         {Usage{Size: Size{gb, 160 * mb}, Snapshot: 100 * mb, Since: 1}, 0, true, true},
		"nothing that could be compacted": {Usage{Size: Size{gb, 10 * mb}, Snapshot: 100 * mb}, 0, false, true},
		"a little more is not enough":     {Usage{Size: Size{gb, 170 * mb}, Snapshot: 100 * mb, WasFull: true}, 0, false, true},
		"enough space again":              {Usage{Size: Size{gb, 190 * mb}, Snapshot: 100 * mb, WasFull: true}, 8 * mb, false, false},
		"a stall with overwrites":         {Usage{Size: Size{10 * gb, 9 * gb}, Since: 23 * gb, Data: mb}, 256 * mb, true, false},
		"a stall with new keys":           {Usage{Size: Size{10 * gb, 9 * gb}, Since: 9 * gb, Data: 9 * gb}, 0, true, true},
		"a backlog after a restart":       {Usage{Size: Size{10 * gb, 9 * gb}, AwaitsSnapshot: true}, 0, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := Plan(c.usage)
			if b.Keep != c.keep || b.SnapshotDue != c.snapshot || b.Full != c.full {
				t.Errorf("%+v: %+v, want keep %d, snapshot %v, full %v", c.usage, b, c.keep, c.snapshot, c.full)
			}
		})
	}
}

func TestEntriesBetweenSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		usage Usage
		want  uint64
	}{
		"no snapshot yet":           {Usage{Data: 200 * mb, Since: 200 * mb}, 8192},
		"a small state":             {Usage{Snapshot: mb, Data: mb}, 8192},
		"small writes to much data": {Usage{Snapshot: 200 * mb, Data: 300 * mb}, 204_800},
		"larger writes":             {Usage{Snapshot: 200 * mb, Data: 300 * mb, Since: 100 * mb}, 102_400},
		"the data was deleted":      {Usage{Snapshot: 200 * mb, Data: mb}, 8192},
		"the replay is bounded":     {Usage{Snapshot: 8 * gb, Data: 8 * gb}, 524_288},
	} {
		if got := Plan(c.usage).Entries; got != c.want {
			t.Errorf("%s: %d entries, want %d", name, got, c.want)
		}
	}
}

func TestBacklog(t *testing.T) {
	for name, c := range map[string]struct{ free, want int64 }{
		"ample space":               {3*gb + 64*mb, gb},
		"the snapshot barely fits":  {gb + 32*mb, 8 * mb},
		"the snapshot does not fit": {864 * mb, 400 * mb},
		"nothing fits":              {0, 8 * mb},
	} {
		if got := Plan(Usage{Size: Size{10 * gb, c.free}, Snapshot: gb}).Backlog; got != c.want {
			t.Errorf("%s: %d MB are copied, want %d", name, got/mb, c.want/mb)
		}
	}
}

func TestSpaceForSnapshots(t *testing.T) {
	for name, c := range map[string]struct {
		free            int64
		usage           Usage
		full, due, drop bool
	}{
		"deleted keys in the older snapshot": {50 * mb, Usage{Snapshot: mb, Older: 100 * mb}, true, true, false},
		"both snapshots are replaced":        {50 * mb, Usage{Snapshot: mb, Older: mb}, true, false, false},
		"no byte is left after a deletion":   {0, Usage{Snapshot: 100 * mb, Older: 90 * mb, Since: 1}, true, true, true},
		"the older one would not be enough":  {0, Usage{Snapshot: 100 * mb, Older: 90 * mb, Since: 1, Data: 100 * mb}, true, true, false},
		"the measured size counts":           {0, Usage{Snapshot: 100 * mb, Older: 90 * mb, Since: 1, Data: 100 * mb, Refused: 50 * mb}, true, true, true},
		"evidence gives way first":           {0, Usage{Snapshot: 100 * mb, Older: 90 * mb, Since: 1, Evidence: mb}, true, true, false},
		"the leader's is too large":          {100 * mb, Usage{Incoming: 200 * mb}, true, false, false},
		"it fits in place of the older":      {100 * mb, Usage{Incoming: 120 * mb, Snapshot: 50 * mb, Older: 50 * mb}, true, false, true},
		"it is being received":               {100 * mb, Usage{Incoming: 200 * mb, Written: 180 * mb}, false, false, false},
		"a failed one is repeated":           {gb, Usage{Failed: true}, false, true, false},
	} {
		c.usage.Size = Size{gb, c.free}
		if b := Plan(c.usage); b.Full != c.full || b.SnapshotDue != c.due || b.DropOlder != c.drop {
			t.Errorf("%s: %+v, want full %v, due %v, drop %v", name, b, c.full, c.due, c.drop)
		}
	}
}

func TestSideDisk(t *testing.T) {
	for name, c := range map[string]struct {
		usage    Usage
		headroom int64
		short    bool
	}{
		"large":             {Usage{Size: Size{40 * gb, 30 * gb}}, 28 * gb, false},
		"1 GB":              {Usage{Size: Size{gb, gb}}, 768 * mb, false},
		"among stores":      {Usage{Size: Size{40 * gb, 30 * gb}, Shared: true}, 10 * gb, false},
		"next to much data": {Usage{Size: Size{40 * gb, 10 * gb}, Shared: true}, -10 * gb, false},
		"large and full":    {Usage{Size: Size{40 * gb, 100 * mb}}, 100*mb - 2*gb, true},
		"small":             {Usage{Size: Size{128 * mb, 40 * mb}}, -216 * mb, false},
		"small and full":    {Usage{Size: Size{128 * mb, 0}}, -256 * mb, true},
		"unknown":           {Usage{}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := Plan(c.usage).Side
			if b.Headroom != c.headroom || b.Short != c.short {
				t.Errorf("%+v, want headroom %d, short %v", b, c.headroom, c.short)
			}
		})
	}
}

// TestPriorities checks the order in the package comment on generated disks.
func TestPriorities(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	size := func() int64 { return rnd.Int64N(mb << rnd.IntN(16)) }
	for range 10000 {
		u := Usage{Snapshot: size(), Since: size(), Data: size(), Evidence: size(), WasFull: rnd.IntN(2) == 0, Shared: rnd.IntN(2) == 0}
		u.Free = size()
		u.Total = u.Free + u.Evidence + u.Snapshot + size()
		clean := u
		clean.Free += u.Evidence
		clean.Evidence = 0
		b, without := Plan(u), Plan(clean)
		writing := u
		writing.Written = min(u.Free, u.Snapshot)
		writing.Free -= writing.Written
		during := Plan(writing)
		mayNotFit := u.Free+u.Evidence < u.Snapshot+u.Since+minBacklog
		for rule, holds := range map[string]bool{
			"evidence costs neither data nor log":      b.Full == without.Full && b.Keep == without.Keep,
			"a state within the capacity can be saved": b.Capacity <= 0 || clean.Fits(b.Capacity),
			"a large disk allows any segment size":     u.Total < 16*gb || b.Segment >= gb,
			"a full disk keeps no evidence":            !b.Full || -b.Evidence >= u.Evidence,
			"evidence leaves space for a snapshot":     u.Free-b.Evidence >= b.Need,
			"a backlog leaves space for a snapshot":    b.Backlog == minBacklog || (b.Full && mayNotFit) || u.Free-logOverhead*b.Backlog >= b.Need,
			"a snapshot in progress keeps its space":   during.Backlog == b.Backlog && during.Full == b.Full,
			"a backlog leaves space for a segment":     b.Backlog == minBacklog || u.Free-logOverhead*b.Backlog >= nextSegment,
			"a short side disk gives up its evidence":  !b.Side.Short || b.Side.Evidence < 0,
		} {
			if !holds {
				t.Fatalf("%s: not for %+v, whose budget is %+v", rule, u, b)
			}
		}
	}
}
