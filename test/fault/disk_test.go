// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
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
	slow map[string]time.Duration // by directory, over syncTime
}

// syncTime is what a sync takes on a disk that is well.
const syncTime = time.Millisecond

// Directories of the gate.
const (
	before = "/before"
	after  = "/after"
)

func newDisks(mem *vfstest.Mem, liar bool) *disks {
	ds := &disks{mem: mem, faults: vfstest.NewFaults(mem), slow: map[string]time.Duration{}}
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
	for dir, by := range ds.slow {
		if within(op.Path, dir) {
			took += by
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
	ds.hangs.Add(1)
	held := []*vfstest.Hang{
		ds.gate.Hang(vfstest.Match{Under: place + dir}, vfstest.Before),
		ds.stall.Hang(vfstest.Match{Kind: vfstest.Disk, Under: dir}, at),
	}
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

// drag makes the syncs of a directory slower until release is called.
func (ds *disks) drag(dir string, by time.Duration) (release func()) {
	add := func(by time.Duration) {
		ds.mu.Lock()
		defer ds.mu.Unlock()
		ds.slow[dir] += by
	}
	add(by)
	return func() { add(-by) }
}

// FS implements node.Disks.
func (ds *disks) FS(string) vfs.FS { return ds.stall }

// segmentSize is small, so that logs rotate often.
const segmentSize = 128 << 10

// OpenLog implements node.Disks.
func (ds *disks) OpenLog(dir string, _ logstore.Options) (logstore.Store, string, error) {
	wal := filepath.Join(dir, walstore.DirName)
	l := &heldLog{disks: ds, dir: wal}
	l.wait(before)
	if err := ds.mem.MkdirAll(wal); err != nil {
		return nil, "", err
	}
	ds.mem.DropCache(wal)
	s, err := walstore.OpenOn(ds.wal, wal, segmentSize, vfstest.NewMetaStore(ds.wal))
	if err != nil {
		return nil, "", err
	}
	l.Store = s
	return l, "", nil
}

// heldLog is a log on one of the disks.
type heldLog struct {
	*walstore.Store
	disks *disks
	dir   string
}

// Backend implements logstore.Store.
func (l *heldLog) Backend() logstore.Backend { return logstore.WAL }

// wait waits as a sync of the disk would.
func (l *heldLog) wait(at string) {
	if at == before {
		time.Sleep(l.disks.latency(vfstest.Op{Kind: vfstest.SyncData, Path: l.dir}))
	}
	if l.disks.hangs.Load() > 0 {
		_ = l.disks.gate.MkdirAll(at + l.dir) // always possible
	}
}

func (l *heldLog) do(f func() error) error {
	l.wait(before)
	defer l.wait(after)
	return f()
}

func (l *heldLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *heldLog) StoreLogs(es []*raft.Log) error {
	return l.do(func() error { return l.Store.StoreLogs(es) })
}

func (l *heldLog) DeleteRange(low, high uint64) error {
	return l.do(func() error { return l.Store.DeleteRange(low, high) })
}

func (l *heldLog) Set(k, v []byte) error { return l.do(func() error { return l.Store.Set(k, v) }) }

func (l *heldLog) SetUint64(k []byte, n uint64) error {
	return l.do(func() error { return l.Store.SetUint64(k, n) })
}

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
