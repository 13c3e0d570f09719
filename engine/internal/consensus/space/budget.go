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
//
// JudgeMajority combines the budgets of the voters into a leader's decision about new data.
package space

import "cmp"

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
	// forDeletions is the part of nextSegment that new data never takes from a server that a majority needs.
	forDeletions = nextSegment / 2
	// A full disk needs 1/hysteresis more space to accept data again, so that the decision does not flap with every write.
	hysteresis = 8
	// snapshotFiles is what a snapshot needs for its directory and metadata.
	snapshotFiles = 32 << 10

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

// Fits reports whether a snapshot may be started. It must leave space for the entries that arrive while it is written.
// A small one leaves less, because it takes less time, and is how a full disk recovers.
func (s Size) Fits(snapshot int64) bool {
	margin := min(snapshot+snapshotFiles, minBacklog)
	return s.Total == 0 || snapshot+margin <= s.Free
}

// Usage describes a disk and what is on it, in bytes.
type Usage struct {
	Size
	Snapshot int64 // the newest snapshot
	Since    int64 // the log after that snapshot, on either disk
	Data     int64 // the state in memory
	Evidence int64 // evidence that may be deleted
	Written  int64 // the part of the next snapshot that is already on the disk
	Older    int64 // the snapshot before the newest
	Retained int64 // the log before the newest snapshot, as far as it is known
	Incoming int64 // the leader's snapshot, if this server needs it
	Refused  int64 // this server's latest attempt at a snapshot, if that did not fit

	WasFull        bool // Full of the previous budget
	Failed         bool // the disk has rejected a snapshot, and only another can show that it works again
	AwaitsSnapshot bool // the log's backlog exceeds Backlog, and stays on the side disk
	Shared         bool // the disk holds a store, and the journal of another one
	// SmallerWanted means that a follower could not receive the newest snapshot, and that the data has shrunk since.
	SmallerWanted bool
}

// A Budget is how many bytes the users of a disk may take.
type Budget struct {
	Size  Size  // of the disk
	Need  int64 // must stay free for the next snapshot and segment
	Spare int64 // is left for new data, once all evidence is deleted
	Full  bool  // new data is refused
	Room  int64 // of log entries with new data, after which only the space for deletions is left
	// Capacity is the largest state with which snapshots can make the disk accept new data.
	Capacity int64

	Segment     int64 // the largest segment of the log
	Keep        int64 // of the log before a snapshot
	SnapshotDue bool
	DropOlder   bool   // the next snapshot fits only in place of the older one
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
	b := Budget{Size: u.Size}
	if u.Total > 0 {
		b.Side = planSide(u)
	} else {
		u.Size = unknown
	}
	u.Free += u.Written // a snapshot in progress uses the space that is reserved for it

	// Overwrites lengthen the log, but not the next snapshot.
	nextSnapshot := min(u.Snapshot+u.Since, max(u.Snapshot, u.Data))
	nextSnapshot = max(nextSnapshot, u.Incoming)
	b.Need = nextSnapshot + nextSegment
	if u.WasFull {
		b.Need += b.Need / hysteresis
	}
	b.Spare = u.Free + u.Evidence - b.Need
	b.Full = b.Spare < 0
	b.Room = (u.Free + u.Evidence - forDeletions) / logOverhead
	b.Capacity = capacity(u)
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
	holdsDeleted := b.Full && u.Older > u.Snapshot // deleted data takes space until both snapshots are replaced
	b.SnapshotDue = u.Since > b.Keep || u.AwaitsSnapshot || u.Failed || u.SmallerWanted || holdsDeleted
	b.DropOlder = (b.SnapshotDue || u.Incoming > 0) && fitsOnlyWithoutOlder(u)

	// A snapshot is worth its bytes once the log counts for as many. A state that has shrunk is cheap to write.
	lacking := min(u.Snapshot, u.Data) - u.Since
	b.Entries = uint64(min(max(lacking/entryBytes, MinEntries), maxEntries))
	return b
}

// capacity requires that the next snapshot fits now, and that two snapshots and the reserve fit once the log is compacted.
func capacity(u Usage) int64 {
	now := u.Free + u.Evidence + u.Older
	next := max(now-minBacklog, (now-snapshotFiles)/2)
	compacted := now + u.Snapshot + u.Since + u.Retained - nextSegment - nextSegment/hysteresis
	return min(next, compacted/(3*hysteresis+1)*hysteresis)
}

func fitsOnlyWithoutOlder(u Usage) bool {
	next := cmp.Or(u.Incoming, u.Refused, min(u.Snapshot+u.Since, u.Data))
	with := Size{Total: u.Total, Free: u.Free + u.Evidence}
	without := Size{Total: u.Total, Free: with.Free + u.Older}
	return !with.Fits(next) && without.Fits(next)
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
