// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package baddisk lists what can be wrong with a disk, where, and in which situation, and the exceptions to the four rules
// for a bad disk in docs/design/guarantees.md.
//
// Cells crosses the lists. sim.TestDiskSweep runs their schedules in virtual time, and fault.TestDiskSample with real
// processes. Random schedules draw from the same lists.
//
// # The sweep
//
// Each cell is a schedule for three servers with default raft timing. Its name has six parts: the fault, the place, the
// situation, the role, the backend and the failover mode.
//
//	export HOLDFAST_SWEEP=all
//	go test ./test/sim -timeout 3h -run TestDiskSweep          # all 3,300 cells, at about a second of CPU time each
//	go test ./test/sim -run TestDiskSweep/truncated/journal    # a pattern for each part
//	HOLDFAST_FAULT_TRACE=debug go test ./test/sim -v -run TestDiskSweep/stall/data-disk/all-up/leader/wal/side-disk
//
// Cells and second events without a damaged file, and a quarter of the random schedules, change no cluster setting
// (no-settings). A cell also fails if its fault had no effect, and another test fails if a partition has a kind of file that
// is not listed. The full tier runs a fixed selection that has every value, and every fault in every situation.
//
// Combinations that can have no effect are left out, such as a slow side disk that is idle. Files that no log backend reads,
// other than the journal, get every pair of a role, a backend and a mode instead of all eight combinations.
//
// The suite baddisk draws one cell at night, and one for each fault in the release tier. With -every-cell, -run selects
// them. They run with real processes, TLS and ext4 on devices that stall and lose power. Read errors, write errors and a
// read-only disk are injected inside the process. It allows 30 s for an outage, because the machine may be busy. For the
// same reason, the server that returns late after a power cut is started in advance and suspended, so only the simulator
// tests exactly how long the others wait for it.
//
// It also draws one schedule for each second event, except for copies and changes of members. There, a rolling restart is an
// upgrade from the latest release, which the simulator cannot run. CELLS=full/data-disk/rolling-restart/during/3 selects by
// fault, disk, event, moment and number of servers, and a sixth part by failover mode. Before the faults end, these schedules
// require a write only after a failure or partition of peers.
package baddisk

import (
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A Fault is what is wrong with a disk.
type Fault string

// The faults of a whole disk last until they are ended.
const (
	Stall          Fault = "stall"
	Pauses         Fault = "pauses" // a stall of PauseTime in every PausePeriod
	Slow           Fault = "slow"   // a flush takes SlowFlush
	NearlyFull     Fault = "nearly-full"
	Full           Fault = "full"
	WriteError     Fault = "write-error"
	ReadOnly       Fault = "read-only"
	IgnoredFlushes Fault = "ignored-flushes" // a power cut undoes all writes since the fault began
)

// The faults of one file last until it is written again.
const (
	ReadError  Fault = "read-error"
	FlippedBit Fault = "flipped-bit"
	Truncated  Fault = "truncated"
	Deleted    Fault = "deleted"
	// ZeroedBlock differs from FlippedBit only at particular offsets, so it is left to the histories, which draw them.
	ZeroedBlock Fault = "zeroed-block"
)

// The lists of faults.
var (
	DiskFaults = []Fault{Stall, Pauses, Slow, NearlyFull, Full, WriteError, ReadOnly, IgnoredFlushes}
	FileFaults = []Fault{ReadError, FlippedBit, Truncated, Deleted, ZeroedBlock}
)

// The extent of the faults.
const (
	PauseTime   = 500 * time.Millisecond
	PausePeriod = 3 * time.Second
	SlowFlush   = 250 * time.Millisecond
	// NearlyFullBytes are free on a disk that is NearlyFull.
	NearlyFullBytes = 50 << 20
)

// Damages reports whether f is a fault of one file.
func (f Fault) Damages() bool { return slices.Contains(FileFaults, f) }

// Delays reports whether all calls on the disk still complete, only later.
func (f Fault) Delays() bool { return f == Pauses || f == Slow }

// Blocks reports whether the disk completes no write.
func (f Fault) Blocks() bool { return f == Stall || f == WriteError || f == ReadOnly }

// A Disk is one of a server's two disks, as the default partition uses it. Among stores, the second partition uses them
// the other way around.
type Disk string

// The disks.
const (
	Data Disk = "data"
	Side Disk = "side"
)

// Disks lists the disks.
var Disks = []Disk{Data, Side}

// The log backends.
const (
	WAL    = "wal"
	BoltDB = "boltdb"
)

// A File is a kind of file.
type File struct {
	Name string
	Disk Disk
	// Backend is empty if the file exists with both.
	Backend string
	// Entries is true for the files that hold log entries.
	Entries bool
	// Disposable is true if the server needs nothing in the file.
	Disposable bool
	// Marker identifies the file and the place to damage; if empty, any place in the newest file will do.
	Marker string

	glob string // relative to the store or the side directory
}

// The values that a cell's schedule writes in order to find their entries in the files.
const (
	closedMarker  = "entry-in-a-closed-segment"
	logMarker     = "entry-in-the-log"
	journalMarker = "entry-in-the-journal"
)

// The files that the scenario or an exception refers to.
var (
	ClosedSegment = File{Name: "closed-segment", Disk: Data, Backend: WAL, Entries: true, glob: "raft/default/wal/*.wal", Marker: closedMarker}
	lastSegment   = File{Name: "last-segment", Disk: Data, Backend: WAL, Entries: true, glob: "raft/default/wal/*.wal", Marker: logMarker}
	database      = File{Name: "database", Disk: Data, Backend: BoltDB, Entries: true, glob: "raft/default/raft.db", Marker: logMarker}
	Journal       = File{Name: "journal", Disk: Side, Entries: true, glob: "side/*/default/*.jnl", Marker: journalMarker}
	identity      = File{Name: "identity", Disk: Data, glob: "holdfast-store.json"}
	fence         = File{Name: "fence", Disk: Data, glob: "raft/default/fence"}
	checksum      = File{Name: "snapshot-checksum", Disk: Data, glob: "raft/default/snapshots/*/meta.crc"}
)

// Files lists the kinds of file that every server has.
var Files = []File{
	ClosedSegment, lastSegment, database, Journal, identity, fence, checksum,
	{Name: "segment-list", Disk: Data, Backend: WAL, glob: "raft/default/wal/wal-meta.db", Marker: "BaseIndex"},
	{Name: "durable-end", Disk: Data, Backend: WAL, Disposable: true, glob: "raft/default/wal/durable-end"},
	{Name: "spare-segment", Disk: Data, Backend: WAL, Disposable: true, glob: "raft/default/wal/spare*"},
	{Name: "snapshot", Disk: Data, glob: "raft/default/snapshots/*/state.bin"},
	{Name: "snapshot-metadata", Disk: Data, glob: "raft/default/snapshots/*/meta.json"},
	{Name: "lineage", Disk: Data, glob: "raft/default/lineage.json"},
	{Name: "failover-record", Disk: Data, glob: "raft/default/failover.json"},
	{Name: "applied", Disk: Data, Disposable: true, glob: "raft/default/applied"},
	{Name: "probe", Disk: Side, Disposable: true, glob: "side/.probe"},
	{Name: "journal-inventory", Disk: Side, Disposable: true, glob: "side/*/default/inventory.jnl.new"},
}

// FileNamed returns the one of Files with that name, or the zero value.
func FileNamed(name string) File {
	for _, f := range Files {
		if f.Name == name {
			return f
		}
	}
	return File{}
}

// LogOf returns the file in which a backend has its latest entries.
func LogOf(backend string) File {
	if backend == BoltDB {
		return database
	}
	return lastSegment
}

// KindOf returns the kind of a file of any partition. It does not tell a closed segment from the last.
func KindOf(path string) (File, bool) {
	for _, f := range Files {
		pattern := f.glob[strings.LastIndexByte(f.glob, '/')+1:]
		if ok, _ := filepath.Match(pattern, filepath.Base(path)); ok { // the patterns are valid
			return f, true
		}
	}
	return File{}, false
}

// A Situation is what else happens to a cluster of three servers. The victim has the fault, the peer has what the situation
// says, and the witness is healthy.
type Situation struct {
	Name string
	// PeerDown stops the peer before the fault, so that only the two others have the latest writes.
	PeerDown bool
	// PeerBehind starts it again once the fault has begun. It then needs a snapshot.
	PeerBehind bool
	// PeerReturns starts it again once the fault has outlasted storage.max_sync_duration. It then lacks only entries.
	PeerReturns bool
	// PeerDamaged flips a bit in another entry of the peer's log.
	PeerDamaged bool
	// Failover stalls the victim's data disk from before the fault until some seconds into it.
	Failover bool
	// PowerCut turns all servers off before a damaged file can be noticed. The witness returns last.
	PowerCut bool
}

// Situations lists the situations.
var Situations = []Situation{
	{Name: "all-up"},
	{Name: "peer-down", PeerDown: true},
	{Name: "peer-behind", PeerDown: true, PeerBehind: true},
	{Name: "peer-returns", PeerDown: true, PeerReturns: true},
	{Name: "peer-damaged", PeerDamaged: true},
	{Name: "failover", Failover: true},
	{Name: "power-cut", PeerDown: true, PowerCut: true},
	{Name: "cut-in-failover", PeerDown: true, Failover: true, PowerCut: true},
	{Name: "cut-with-damage", PeerDamaged: true, PowerCut: true},
}
