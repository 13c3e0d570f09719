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
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// disks is the storage of a server for one run of its process, until a crash or power cut. It is a single in-memory
// file system for the raft logs and the failover log's files. It implements node.Disks.
//
// raft-wal holds a mutex during I/O, and virtual time does not advance while a goroutine waits for a mutex. When a
// log's disk hangs or is slow, its calls therefore block before entering raft-wal or after leaving it. Calls on the
// failover log's files block in the file system.
type disks struct {
	mem    *vfstest.Mem
	faults *vfstest.Faults
	stall  *vfstest.Stall
	gate   *vfstest.Stall // wraps an empty disk: blocks like stall, without other effects
	hangs  atomic.Int32   // active hangs; if zero, calls skip the gate to save CPU time
	wal    vfs.FS         // the file system that raft-wal uses

	mu    sync.Mutex
	slow  map[*slowness]struct{}
	short map[*shortage]struct{}
}

// shortage sets the free space under a directory.
type shortage struct {
	dir  string
	free int64
}

// slowness sets the duration of flushes under a directory.
type slowness struct {
	dir    string
	flush  time.Duration
	period time.Duration // if set, the disk alternates between slow and healthy at this interval
	began  time.Time
}

func (s *slowness) applies(path string) bool {
	return within(path, s.dir) && (s.period == 0 || time.Since(s.began)/s.period%2 == 0)
}

// syncTime is the duration of a sync on a healthy disk.
const syncTime = time.Millisecond

// Path prefixes on the gate, which select the point at which a log call blocks.
const (
	before  = "/before"
	after   = "/after"
	reading = "/read"
)

func newDisks(mem *vfstest.Mem, liar bool) *disks {
	ds := &disks{mem: mem, faults: vfstest.NewFaults(mem), slow: map[*slowness]struct{}{}, short: map[*shortage]struct{}{}}
	sectors := badSectors{ds.faults}
	ds.wal = sectors
	if liar {
		ds.wal = vfstest.Forgetful(sectors, vfstest.Match{Kind: vfstest.SyncData, Name: "*.wal"})
	}
	ds.stall = vfstest.NewStall(sectors)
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

// hang blocks every write under dir until release is called. The moment at selects whether a write blocks before or
// after it takes effect.
func (ds *disks) hang(dir string, at vfstest.Moment) (release func()) {
	place := map[vfstest.Moment]string{vfstest.Before: before, vfstest.After: after}[at]
	return ds.hold(place+dir, vfstest.Match{Kind: vfstest.Disk, Under: dir}, at)
}

// hangReads blocks every read under dir until release is called, as if nothing were cached.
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

// fail injects faults until release is called.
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

// slowFlushes makes flushes slower until release is called.
func (ds *disks) slowFlushes(s slowness) (release func()) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.slow[&s] = struct{}{}
	return func() {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		delete(ds.slow, &s)
	}
}

// limitSpace lowers the reported free space until release is called.
func (ds *disks) limitSpace(s shortage) (release func()) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.short[&s] = struct{}{}
	return func() {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		delete(ds.short, &s)
	}
}

// Size replaces statfs.
func (ds *disks) Size(dir string) (total, free int64, err error) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	free = 90 << 30
	for s := range ds.short {
		if within(dir, s.dir) {
			free = min(free, s.free)
		}
	}
	return 100 << 30, free, nil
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

// full returns the faults of a full disk: existing data can be overwritten, but files cannot be created or extended.
func full(dir string) []vfstest.Fault {
	return []vfstest.Fault{{Match: vfstest.Match{Kind: vfstest.Create | vfstest.Allocate, Under: dir}, Err: syscall.ENOSPC}}
}

// broken returns faults that fail writes and syncs the given number of times each. If lost is set, a failed sync loses
// its data.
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

// badSectors fails the reads that meet a baddisk.ReadError.
type badSectors struct{ vfs.FS }

func (b badSectors) Create(name string) (vfs.File, error) { return checkReads(b.FS.Create, name) }
func (b badSectors) Open(name string) (vfs.File, error)   { return checkReads(b.FS.Open, name) }
func (b badSectors) OpenReadWrite(name string) (vfs.File, error) {
	return checkReads(b.FS.OpenReadWrite, name)
}

func checkReads(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return checkedFile{f, name}, nil
}

type checkedFile struct {
	vfs.File
	name string
}

func (f checkedFile) Truncate(size int64) error { return vfs.Truncate(f.File, size) }

func (f checkedFile) ReadAt(p []byte, off int64) (int, error) {
	if err := baddisk.CheckRead(f.File, off, int64(len(p))); err != nil {
		return 0, &fs.PathError{Op: "read", Path: f.name, Err: err}
	}
	return f.File.ReadAt(p, off)
}
