// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package simdisk

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// Options configure a Disk.
type Options struct {
	// WriteTime is what each write to a log takes on the healthy disk. In virtual time, a client that writes in a loop would
	// otherwise keep the clock from advancing.
	WriteTime time.Duration
	// SyncTime is what any other flush takes, so that a power cut can fall between a write and its flush.
	SyncTime time.Duration
	// Turn shifts the periods of an alternating fault by this many half periods, so that disks are slow in turns.
	Turn int
	// Volatile gives the disk a write cache, which a power cut empties.
	Volatile bool
}

// A Disk is a directory whose calls are subject to faults. It is safe for concurrent use.
type Disk struct {
	dir        string
	opts       Options
	uninstall  func()
	badSectors atomic.Bool

	mu struct {
		sync.Mutex // never held while waiting for time to pass
		faults     []*fault
		changed    chan struct{} // closed and replaced when a fault ends or the disk is detached
		idleAt     time.Time     // when the last queued flush completes
		held       int           // log writes that are blocked
		logErrors  []error       // for the next log writes
		size       int64         // 0 for a disk that its files never fill
		overflows  int           // writes of snapshots that exceeded the size
		cache      cache
		detached   image // what the next process will find; nil while attached
	}
}

// New puts a disk under an existing directory, until Close is called.
func New(dir string, opts Options) *Disk {
	d := &Disk{dir: dir, opts: opts}
	d.mu.changed = make(chan struct{})
	d.mu.cache = newCache()
	d.uninstall = iohook.Install(dir, d.before)
	return d
}

// Close makes the directory an ordinary one again.
func (d *Disk) Close() { d.uninstall() }

// Dir returns the directory.
func (d *Disk) Dir() string { return d.dir }

// A fault is an active impairment. Disk.mu guards it.
type fault struct {
	baddisk.Impairment
	began    time.Time
	affected int   // the number of calls
	flushed  image // for IgnoredFlushes, the durable files at its beginning
}

// Impair begins a fault, which may overlap with others and outlasts processes. end reports whether it has affected a call.
// For IgnoredFlushes, no file operation may be in progress.
func (d *Disk) Impair(how baddisk.Impairment) (end func() (felt bool)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := &fault{Impairment: how, began: time.Now().Add(-how.Period * time.Duration(d.opts.Turn) / 2)}
	if how.Fault == baddisk.IgnoredFlushes {
		f.flushed = d.survivorsLocked(LoseAll)
	}
	d.mu.faults = append(d.mu.faults, f)
	return func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.faults = slices.DeleteFunc(d.mu.faults, func(other *fault) bool { return other == f })
		d.wakeLocked()
		return f.affected > 0
	}
}

// IgnoresFlushesSince returns when the disk began to ignore flushes, if it does.
func (d *Disk) IgnoresFlushesSince() (since time.Time, ignores bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.mu.faults {
		if f.flushed != nil {
			return f.began, true
		}
	}
	return time.Time{}, false
}

// CheckSectors makes reads fail where a file has a baddisk.ReadError. It is optional, because it doubles the cost of a read.
func (d *Disk) CheckSectors() { d.badSectors.Store(true) }

func (d *Disk) wakeLocked() {
	close(d.mu.changed)
	d.mu.changed = make(chan struct{})
}

// activeLocked returns the faults that apply now. None applies to a dead process.
func (d *Disk) activeLocked() []*fault {
	if d.mu.detached != nil {
		return nil
	}
	return d.mu.faults
}

// before implements iohook.Hook.
func (d *Disk) before(call iohook.Call) error {
	name := strings.TrimPrefix(call.Path, d.dir)
	inBackend := strings.Contains(name, "/wal") || strings.HasSuffix(name, ".db")
	if ofSnapshot(call) {
		d.pass(baddisk.Snapshots)
	}
	switch {
	case inBackend: // log delays these calls
		d.chargeSegment(call)
	case call.Op == iohook.Read:
		d.pass(baddisk.Reads)
	case call.Op == iohook.Sync:
		time.Sleep(d.opts.SyncTime)
		d.flush()
		d.pass(baddisk.Writes)
		defer d.pass(baddisk.Syncs)
	case call.Op != iohook.Reopen:
		d.pass(baddisk.Writes)
	}
	if call.Op != iohook.Read {
		return d.accept(call)
	}
	if d.badSectors.Load() && d.attached() {
		return baddisk.CheckReadCall(call)
	}
	return nil
}

func (d *Disk) attached() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.detached == nil
}

func ofSnapshot(call iohook.Call) bool { return strings.Contains(call.Path+"/", "/snapshots/") }

// accept returns the error of a call that changes the disk, or records its effect on the cache.
func (d *Disk) accept(call iohook.Call) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.detached != nil {
		return nil
	}
	for _, f := range d.mu.faults {
		err := f.refuse(call)
		if err == nil {
			continue
		}
		if f.Calls == baddisk.Syncs && call.File != nil {
			d.mu.cache.failSync(call.File)
		}
		return err
	}
	if d.mu.size > 0 && !d.fitsLocked(baddisk.Growth(call)) {
		if ofSnapshot(call) && call.Op == iohook.Write {
			d.mu.overflows++
		}
		return syscall.ENOSPC
	}
	if d.opts.Volatile {
		d.mu.cache.record(call)
	}
	return nil
}

func (f *fault) refuse(call iohook.Call) error {
	exhausted := f.Errors > 0 && f.affected >= f.Errors
	if exhausted || (f.Calls == baddisk.Syncs && call.Op != iohook.Sync) || (f.Calls == baddisk.Snapshots && !ofSnapshot(call)) {
		return nil
	}
	err := f.Fault.Refusal(call)
	if err != nil || f.Fault == baddisk.IgnoredFlushes {
		f.affected++
	}
	return err
}

// holds reports whether the fault blocks such calls now. resumes is nil if it does so until it ends.
func (f *fault) holds(calls baddisk.Calls) (held bool, resumes <-chan time.Time) {
	if f.Calls != calls {
		return false, nil
	}
	left := baddisk.PauseTime - time.Since(f.began)%baddisk.PausePeriod
	if f.Fault == baddisk.Pauses && left > 0 {
		return true, time.After(left)
	}
	return f.Fault == baddisk.Stall, nil
}

// pass blocks while a fault holds such calls.
func (d *Disk) pass(calls baddisk.Calls) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.passLocked(calls)
}

func (d *Disk) passLocked(calls baddisk.Calls) {
	for {
		held, resumes := d.holdLocked(calls)
		if !held {
			return
		}
		d.waitLocked(resumes)
	}
}

func (d *Disk) holdLocked(calls baddisk.Calls) (held bool, resumes <-chan time.Time) {
	for _, f := range d.activeLocked() {
		if held, resumes := f.holds(calls); held {
			f.affected++
			return true, resumes
		}
	}
	return false, nil
}

// waitLocked releases the mutex until the timer fires or the faults change.
func (d *Disk) waitLocked(timer <-chan time.Time) {
	changed := d.mu.changed
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-timer:
	case <-changed:
	}
}

// flush waits for one flush. The flushes of a disk run one at a time.
func (d *Disk) flush() {
	d.mu.Lock()
	defer d.mu.Unlock()
	done := d.queueFlushLocked()
	for d.mu.detached == nil && time.Now().Before(done) {
		d.waitLocked(time.After(time.Until(done)))
	}
}

func (d *Disk) queueFlushLocked() (done time.Time) {
	var takes time.Duration
	for _, f := range d.activeLocked() {
		resting := f.Period > 0 && time.Since(f.began)/f.Period%2 == 1
		if f.Fault == baddisk.Slow && !resting {
			f.affected++
			takes = max(takes, f.Delay())
		}
	}
	d.mu.idleAt = time.Now().Add(max(time.Until(d.mu.idleAt), 0) + takes)
	return d.mu.idleAt
}

// ampleBytes is the size of a disk that was not resized. A tenth of it counts as used.
const ampleBytes = 10 << 30

// Resize sets the size in bytes. The files then count against it, and a write that does not fit fails. 0 lifts the limit.
func (d *Disk) Resize(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.size = bytes
}

// Size replaces statfs.
func (d *Disk) Size() (total, free int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	free = d.freeLocked()
	for _, f := range d.mu.faults {
		if left, limited := f.Fault.FreeBytes(); limited {
			f.affected++
			free = min(free, left)
		}
	}
	return cmp.Or(d.mu.size, ampleBytes), free
}

// fitsLocked measures the files only for a call that needs space.
func (d *Disk) fitsLocked(growth int64) bool { return growth <= 0 || growth <= d.freeLocked() }

func (d *Disk) freeLocked() int64 {
	if d.mu.size == 0 {
		return ampleBytes * 9 / 10
	}
	return max(d.mu.size-d.Used(), 0)
}

// SnapshotOverflows returns how many writes of snapshots have failed because they exceeded the size.
func (d *Disk) SnapshotOverflows() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.overflows
}

// Used returns the size of all files.
func (d *Disk) Used() (bytes int64) {
	walk(d.dir, func(_ string, info fs.FileInfo) {
		if !info.IsDir() {
			bytes += info.Size()
		}
	})
	return bytes
}

// walk visits dir and everything under it, except what is removed meanwhile.
func walk(dir string, visit func(path string, info fs.FileInfo)) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, _ error) error { // the function returns no error
		if info != nil {
			visit(path, info)
		}
		return nil
	})
}
