// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package space divides a disk among its users. It has no clock and does no I/O.
//
// In order of priority, a data disk holds:
//
//  1. the next snapshot and the next segment, without which the log could be neither compacted nor written;
//  2. new data;
//  3. log entries that a snapshot could replace: those for lagging followers, and the backlog of a stall;
//  4. the evidence of repairs.
//
// A side disk holds a reserve, the journals, and evidence. Packages raftlog, stores and repair act on the budget.
package space

const (
	// nextSegment is kept free for the log. If a larger segment does not fit, the log creates a short one.
	nextSegment = 64 << 20
	// minSegment is the smallest segment that a log supports.
	minSegment = 1 << 20
	// minLog is how much the log may grow even if the state is smaller. Letting it grow as large as the state costs one
	// additional write per byte.
	minLog = 256 << 20
	// logShare limits the log's growth to 1/logShare of the disk, regardless of the state's size.
	logShare = 16
	// logOverhead is how many bytes a log may need per byte of its entries. The pages of boltdb may be half empty, and
	// entries that are not applied yet may enlarge the next snapshot.
	logOverhead = 2
	// minBacklog is the backlog that a data disk always takes, out of the space for the next segment. No snapshot covers
	// the newest entries, so a log could otherwise never fail back to a nearly full disk.
	minBacklog = 8 << 20

	// entryBytes is what a log entry counts for in addition to its data: a restart reads about that much of a snapshot in the
	// time that it needs to replay an entry.
	entryBytes = 1 << 10
	// MinEntries is the least number of log entries for which a small state is written again.
	MinEntries = 1 << 13
	// maxEntries bounds the replay at a restart, however large the state is.
	maxEntries = 1 << 19

	// minSideReserve is the least that the journals leave free on a side disk.
	minSideReserve = 256 << 20
	// minBridge is what a journal must be able to add to its prepared files to reach its minimum size.
	minBridge = 192 << 20
)

// Size is the capacity and the free space of a disk, in bytes. The zero value means that they are unknown.
type Size struct{ Total, Free int64 }

// Usage describes a disk and what is on it, in bytes.
type Usage struct {
	Size
	Snapshot int64 // the newest snapshot
	Since    int64 // the log after that snapshot, on either disk
	Data     int64 // the state in memory
	Evidence int64 // evidence that may be deleted
	Written  int64 // the part of the next snapshot that is already on the disk

	WasFull        bool // Full of the previous budget
	AwaitsSnapshot bool // the log's backlog exceeds Backlog, and stays on the side disk
	Shared         bool // the disk holds a store, and the journal of another one
}

// A Budget is how many bytes the users of a disk may take.
type Budget struct {
	Need  int64 // must stay free for the next snapshot and segment
	Spare int64 // is left for new data, once all evidence is deleted
	Full  bool  // new data is refused

	Segment     int64 // the largest segment of the log
	Keep        int64 // of the log before a snapshot
	SnapshotDue bool
	Entries     uint64 // after the newest snapshot, at which a log within its limit is worth the next one
	Backlog     int64  // the most that is copied from the journal; a snapshot must replace a larger backlog
	Evidence    int64  // may be added as evidence; if it is negative, that much must be deleted

	Side SideBudget
}

// A SideBudget applies to a disk that holds journals.
type SideBudget struct {
	Headroom int64 // may be added to the journals, beyond their minimum size
	Evidence int64 // like Budget.Evidence
	Short    bool  // the disk has too little free space to bridge a stall
}

// unknown stands in for a disk of unknown size, which limits nothing.
var unknown = Size{Total: 1 << 60, Free: 1 << 60}

// Plan returns the budget of a disk.
func Plan(u Usage) Budget {
	var b Budget
	if u.Total > 0 {
		b.Side = planSide(u)
	} else {
		u.Size = unknown
	}
	u.Free += u.Written // a snapshot in progress uses the space that is reserved for it

	// Overwrites lengthen the log, but not the next snapshot.
	nextSnapshot := min(u.Snapshot+u.Since, max(u.Snapshot, u.Data))
	b.Need = nextSnapshot + nextSegment
	if u.WasFull {
		b.Need += b.Need / 8 // hysteresis, so that the decision does not flap with every write
	}
	b.Spare = u.Free + u.Evidence - b.Need
	b.Full = b.Spare < 0
	reserved := b.Need
	if u.Free+u.Evidence < nextSnapshot+minBacklog {
		reserved = nextSegment // a backlog must not wait for a snapshot that cannot be written
	}
	b.Backlog = max((u.Free-reserved)/logOverhead, minBacklog)
	b.Segment = max(u.Total/logShare, minSegment)

	// Evidence and the log give way early, so that the space is free by the time it is needed.
	b.Evidence = u.Free - 2*b.Need
	b.Keep = min(max(minLog, u.Snapshot), u.Total/logShare)
	switch {
	case b.Full, u.AwaitsSnapshot:
		b.Keep = 0
	case b.Spare < b.Need:
		b.Keep /= 8
	}
	b.SnapshotDue = u.Since > b.Keep || u.AwaitsSnapshot

	// A snapshot is worth its bytes once the log counts for as many. A state that has shrunk is cheap to write.
	lacking := min(u.Snapshot, u.Data) - u.Since
	b.Entries = uint64(min(max(lacking/entryBytes, MinEntries), maxEntries))
	return b
}

func planSide(u Usage) SideBudget {
	reserve := u.Total / 20
	if u.Shared {
		reserve = u.Total / 2 // for the store's log and snapshots
	}
	headroom := u.Free - max(reserve, minSideReserve)
	return SideBudget{
		Headroom: headroom,
		Evidence: headroom - minBridge,
		Short:    u.Free < min(minBridge, u.Total/8), // a disk that is merely small is not a fault
	}
}
