// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// disks are what a server has between two power cuts, or two deaths of its process: one
// file system in memory for the logs and what the failover log keeps. It implements
// node.Disks.
//
// raft-wal does I/O with a mutex held, which virtual time does not pass. So where the
// disk of a log hangs or is slow, its calls wait before they reach raft-wal, or
// after it; files of the failover log wait where they are written.
type disks struct {
	mem    *vfstest.Mem
	faults *vfstest.Faults
	stall  *vfstest.Stall
	gate   *vfstest.Stall // over an empty disk: waits as stall does, and does nothing
	hangs  atomic.Int32   // in progress; without any, calls skip the gate to save CPU time
	wal    vfs.FS         // what raft-wal writes to

	mu   sync.Mutex
	slow map[*slowness]struct{}
}

// slowness is how long the flushes under a directory take.
type slowness struct {
	dir    string
	flush  time.Duration
	period time.Duration // if set, the disk is slow and healthy in turns, for this long each
	began  time.Time
}

func (s *slowness) applies(path string) bool {
	return within(path, s.dir) && (s.period == 0 || time.Since(s.began)/s.period%2 == 0)
}

// syncTime is what a sync takes on a disk that is well.
const syncTime = time.Millisecond

// Directories of the gate.
const (
	before  = "/before"
	after   = "/after"
	reading = "/read"
)

func newDisks(mem *vfstest.Mem, liar bool) *disks {
	ds := &disks{mem: mem, faults: vfstest.NewFaults(mem), slow: map[*slowness]struct{}{}}
	ds.wal = ds.faults
	if liar {
		ds.wal = vfstest.Forgetful(ds.faults, vfstest.Match{Kind: vfstest.SyncData, Name: "*.wal"})
	}
	ds.stall = vfstest.NewStall(ds.faults)
	ds.gate = vfstest.NewStall(vfstest.NewMem())
	ds.stall.Latency = ds.latency
	return ds
}

func (ds *disks) latency(op vfstest.Op) time.Duration {
	if op.Kind&vfstest.Syncs == 0 {
		return 0
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	took := syncTime
	for s := range ds.slow {
		if s.applies(op.Path) {
			took = max(took, s.flush)
		}
	}
	return took
}

func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// hang has every write to a directory wait until release is called, before it happens or after.
func (ds *disks) hang(dir string, at vfstest.Moment) (release func()) {
	place := map[vfstest.Moment]string{vfstest.Before: before, vfstest.After: after}[at]
	return ds.hold(place+dir, vfstest.Match{Kind: vfstest.Disk, Under: dir}, at)
}

// hangReads has every read in a directory wait until release is called, as if nothing were cached.
func (ds *disks) hangReads(dir string) (release func()) {
	return ds.hold(reading+dir, vfstest.Match{Kind: vfstest.Read, Under: dir}, vfstest.Before)
}

func (ds *disks) hold(gate string, calls vfstest.Match, at vfstest.Moment) (release func()) {
	ds.hangs.Add(1)
	held := []*vfstest.Hang{ds.gate.Hang(vfstest.Match{Under: gate}, vfstest.Before), ds.stall.Hang(calls, at)}
	return func() {
		ds.hangs.Add(-1)
		for _, h := range held {
			h.Release()
		}
	}
}

// fail has calls on a directory fail until release is called.
func (ds *disks) fail(faults ...vfstest.Fault) (release func()) {
	var added []*vfstest.Injected
	for _, f := range faults {
		added = append(added, ds.faults.Add(f))
	}
	return func() {
		for _, in := range added {
			in.Remove()
		}
	}
}

// drag makes flushes slower until release is called.
func (ds *disks) drag(s slowness) (release func()) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.slow[&s] = struct{}{}
	return func() {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		delete(ds.slow, &s)
	}
}

// RenameDir moves a directory both in memory and in the operating system, as a repair requires.
func (ds *disks) RenameDir(from, to string) error {
	inMemory, inOS := ds.mem.RenameDir(from, to), os.Rename(from, to)
	switch {
	case errors.Is(inMemory, fs.ErrNotExist):
		return inOS
	case errors.Is(inOS, fs.ErrNotExist):
		return inMemory
	}
	return errors.Join(inMemory, inOS)
}

// FS implements node.Disks.
func (ds *disks) FS(string) vfs.FS { return ds.stall }

// Faults of a disk.

// full is a disk without room: what exists can be overwritten, nothing grows.
func full(dir string) []vfstest.Fault {
	return []vfstest.Fault{{Match: vfstest.Match{Kind: vfstest.Create | vfstest.Allocate, Under: dir}, Err: syscall.ENOSPC}}
}

// broken is a disk that fails some writes and syncs; what a failed sync should have written may be lost.
func broken(dir string, times int, lost bool) []vfstest.Fault {
	kinds := []vfstest.Kind{vfstest.Write, vfstest.SyncData}
	if lost {
		slices.Reverse(kinds)
	}
	var faults []vfstest.Fault
	for _, k := range kinds {
		faults = append(faults, vfstest.Fault{Match: vfstest.Match{Kind: k, Under: dir}, Err: syscall.EIO, Times: times, Lost: lost})
	}
	return faults
}
