// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// lateCall is how long a call on a data disk takes before it counts as late: the default failover threshold.
	lateCall = 100 * time.Millisecond
	// SlowCall is the duration of a disk operation above which its store is slow.
	SlowCall = 400 * time.Millisecond
	// stallTime is how long a disk may stall merely because the machine is busy.
	stallTime = 5 * time.Second

	// snapshotHangs is the reason for a stall that the log has not met.
	snapshotHangs = "its data disk hangs on a snapshot"
)

// StoreFacts are the measurements of a store. The zero value describes one that works.
type StoreFacts struct {
	// Path is the store's directory. SidePath is that of its side disk, if it has one.
	Path, SidePath string
	// Wait is how long raft has been waiting for a write that no disk has completed, or for the read of an entry to apply.
	// WaitLimit is the longest wait that slow disks explain.
	Wait, WaitLimit time.Duration
	// Call is how long the data disk's current operation has taken, including retries. WriteError is its latest error.
	Call       time.Duration
	WriteError string
	// NoSpace means that WriteError is a lack of space.
	NoSpace bool
	// MetDamage means that WriteError is from a compaction that has met a damaged file.
	MetDamage bool
	// OnSide means that the log has failed over. KeepsUp means that the data disk has nearly all entries nevertheless.
	OnSide, KeepsUp bool
	// AwaitsSnapshot means that the data disk lags only because the backlog does not fit on it.
	AwaitsSnapshot bool
	// Full means that the data disk has no space for new data.
	Full bool
	// DamagedFile is the path of a file that cannot be read or decoded.
	DamagedFile string
	// Snapshots are the measurements of raft's snapshots, which are always on the data disk.
	Snapshots SnapshotFacts
}

// SnapshotFacts describe the I/O of the snapshots that a server takes, receives, sends, loads or scrubs.
type SnapshotFacts struct {
	// Call is how long the oldest operation in progress has taken.
	Call time.Duration
	// WriteError is the error of a recent write that no snapshot has followed. NoSpace means that it is a lack of space.
	WriteError string
	NoSpace    bool
	// Awaited means that the server can store no entries until it has installed its leader's snapshot.
	Awaited bool
}

// hang returns Call if the disk hangs, and otherwise 0. An operation writes megabytes or flushes several times, so it may take
// longer than one of the log.
func (f SnapshotFacts) hang() time.Duration {
	if f.Call < stallTime {
		return 0
	}
	return f.Call
}

// blocked reports whether the disk keeps the server from installing the snapshot that it needs.
func (f SnapshotFacts) blocked() bool { return f.Awaited && f.hang() > 0 }

// JudgeStore returns the verdict on a store. It is the only definition of a bad disk: leadership, readiness, repairs,
// restores, applies, the exit rule, the status and the alerts all act on its result.
func JudgeStore(f StoreFacts) api.Condition {
	state, reason := f.state()
	if state == api.StoreWorking {
		return api.Condition{State: state}
	}
	c := api.Condition{State: state, Disk: f.Path, Reason: reason, Full: f.Full, SnapshotError: f.Snapshots.WriteError}
	c.Blocked = f.blocked() || f.Snapshots.blocked()
	if state == api.StoreStalled {
		c.WaitNS = max(f.Wait, f.Call, f.Snapshots.hang()).Nanoseconds()
	}
	if state == api.StoreDamaged && f.damageIsOnSide() {
		c.Disk = f.SidePath
	}
	return c
}

func (f StoreFacts) blocked() bool { return f.Wait > f.WaitLimit }

// rejectsWrites excludes an error that known damage explains. It would pause the repair that ends it.
func (f StoreFacts) rejectsWrites() bool {
	explained := f.MetDamage && f.DamagedFile != ""
	return f.WriteError != "" && !explained
}

// damageIsOnSide reports whether the damaged file is a journal. The side disk may be a parent directory of the store.
func (f StoreFacts) damageIsOnSide() bool {
	return f.SidePath != "" && strings.HasPrefix(f.DamagedFile, strings.TrimSuffix(f.SidePath, "/")+"/side/")
}

// state returns the most urgent state that applies. A stall comes first unless a lack of space causes it, because nothing
// else can be fixed while it lasts.
func (f StoreFacts) state() (state api.StoreState, reason string) {
	switch {
	case f.NoSpace:
		return api.StoreShortOfSpace, "its data disk is full"
	case f.rejectsWrites():
		return api.StoreStalled, "its data disk rejects writes: " + f.WriteError
	case f.blocked():
		return api.StoreStalled, "its disks are stalled"
	case f.Call >= api.Hanging:
		return api.StoreStalled, "its data disk hangs"
	case f.Snapshots.hang() > 0:
		return api.StoreStalled, snapshotHangs
	case f.Snapshots.WriteError != "" && !f.Snapshots.NoSpace:
		return api.StoreStalled, "its data disk rejects snapshots: " + f.Snapshots.WriteError
	case f.AwaitsSnapshot && f.Full:
		return api.StoreShortOfSpace, "its data disk has no space for the backlog of the log"
	case f.OnSide && !f.KeepsUp:
		return api.StoreStalled, "its data disk has not caught up with the log"
	case f.Full:
		return api.StoreShortOfSpace, "its data disk is nearly full"
	case f.Snapshots.NoSpace:
		return api.StoreShortOfSpace, "its data disk has no space for a snapshot"
	case f.DamagedFile != "":
		return api.StoreDamaged, fmt.Sprintf("its file %s is damaged", f.DamagedFile)
	case f.OnSide:
		return api.StoreSlow, "its log is on the side disk"
	case max(f.Wait, f.Call) > SlowCall:
		return api.StoreSlow, "its data disk is slow"
	}
	return api.StoreWorking, ""
}

// Faulty reports whether a store needs attention. A store that is merely slow keeps up, and blocks nothing.
func Faulty(c api.Condition) bool {
	state := cmp.Or(c.State, api.StoreWorking)
	return state != api.StoreWorking && state != api.StoreSlow
}

// failsWrites reports whether the log has an error of the data disk that the verdict does not attribute to damage.
func failsWrites(s *api.Store) bool {
	return s.Failover.PrimaryError != "" && s.Condition.State != api.StoreDamaged
}

// LastingStall reports whether a store's data disk rejects writes, or has been stalled for longer than a busy machine explains.
func LastingStall(s *api.Store) bool {
	return failsWrites(s) || time.Duration(s.Condition.WaitNS) >= stallTime
}

// CatchingUp reports whether a store is stalled only by its backlog, so that waiting resolves the stall.
func CatchingUp(s *api.Store) bool {
	c := s.Condition
	responds := s.Failover.PrimaryError == "" && c.SnapshotError == "" && !c.Blocked && !hangs(c)
	return c.State == api.StoreStalled && responds
}

// hangs reports whether an operation on a stalled store has been waiting for long enough to report it.
func hangs(c api.Condition) bool { return time.Duration(c.WaitNS) >= api.Hanging }

// pausing reports whether the data disk's current call is late. That may be the start of a hang, so an engine whose log is on
// its side disk is stopped only between two pauses.
func pausing(s *api.Store) bool { return time.Duration(s.Failover.HungNS) >= lateCall }

// sideBridges reports whether a log that has failed over can store and apply entries. An idle log is not blocked yet if its side
// disk hangs too, so the health of the side disk counts as well.
func sideBridges(s *api.Store) bool {
	side := armedSide(s)
	return !s.Condition.Blocked && (side == nil || side.Healthy)
}

// armedSide returns the side disk that a log writes to or would write to, or nil.
func armedSide(s *api.Store) *api.Side {
	for i := range s.Failover.Sides {
		if side := &s.Failover.Sides[i]; side.Armed {
			return side
		}
	}
	return nil
}
