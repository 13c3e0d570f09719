// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

const deviceBytes = 10 << 30

// A device gives all files of a Disk the faults of package baddisk, and a write cache that a power cut empties.
type device struct {
	tb         testing.TB
	disk       *Disk
	volatile   bool        // unflushed writes are tracked
	badSectors atomic.Bool // reads are checked

	mu struct {
		sync.Mutex
		fault     baddisk.Fault // other than a stall
		felt      bool
		stalls    int
		detached  bool                     // the calls are those of a dead process, and pass
		unflushed map[string][]overwritten // by path, oldest first
		flushed   image                    // the files when the device began to ignore flushes
	}
}

// overwritten is what a write has replaced.
type overwritten struct {
	off  int64
	data []byte
}

// An image has the content of files by path. That of a directory is nil.
type image map[string][]byte

func newDevice(tb testing.TB, disk *Disk, volatile bool) *device {
	d := &device{tb: tb, disk: disk, volatile: volatile}
	d.mu.unflushed = map[string][]overwritten{}
	tb.Cleanup(iohook.Install(disk.dir, d.before))
	return d
}

// before implements iohook.Hook.
func (d *device) before(call iohook.Call) error {
	if call.Op == iohook.Read {
		if d.badSectors.Load() {
			return baddisk.CheckReadCall(call)
		}
		return nil
	}
	// The backends hold a mutex during I/O, which would stop virtual time. stallableLog delays their calls instead.
	name := strings.TrimPrefix(call.Path, d.disk.dir)
	inBackend := strings.Contains(name, "/wal") || strings.HasSuffix(name, ".db")
	if !inBackend && call.Op != iohook.Reopen {
		if call.Op == iohook.Sync {
			time.Sleep(d.disk.queueFlush())
		}
		if err := d.disk.pass(); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.detached {
		return nil
	}
	err := d.mu.fault.Refusal(call)
	if err != nil || d.mu.fault == baddisk.IgnoredFlushes {
		d.mu.felt = true
	}
	if err == nil && d.volatile {
		d.trackLocked(call)
	}
	return err
}

// trackLocked records how to undo a write. Names, lengths and the writes of libraries count as durable at once.
func (d *device) trackLocked(call iohook.Call) {
	switch {
	case call.Op == iohook.Write && call.File != nil:
		old := make([]byte, call.Len)
		_, _ = call.File.ReadAt(old, call.Off) // zeros beyond the end
		d.mu.unflushed[call.Path] = append(d.mu.unflushed[call.Path], overwritten{call.Off, old})
	case call.Op == iohook.Sync, call.Op == iohook.Rename, call.Op == iohook.Remove:
		delete(d.mu.unflushed, call.Path)
	}
}

func (d *device) free() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	free, limited := d.mu.fault.FreeBytes()
	if !limited {
		return deviceBytes * 9 / 10
	}
	d.mu.felt = true
	return free
}

// change modifies the state, and passes its delays on to the Disk.
func (d *device) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
	if d.mu.fault == baddisk.Slow && !d.mu.detached {
		d.disk.Slow(baddisk.SlowFlush)
	} else {
		d.disk.Slow(0)
	}
	if d.mu.stalls > 0 && !d.mu.detached {
		d.disk.Freeze()
	} else {
		d.disk.Thaw()
	}
}

func (d *device) stall() (end func()) {
	d.change(func() { d.mu.stalls++ })
	return func() { d.change(func() { d.mu.stalls-- }) }
}

func (d *device) impair(f baddisk.Fault) (end func() (felt bool)) {
	delayed := d.disk.delayed.Load()
	lift := d.begin(d.tb.Context(), f)
	return func() bool {
		lift()
		if f == baddisk.Stall || f.Delays() {
			return d.disk.delayed.Load() > delayed
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.mu.felt
	}
}

func (d *device) begin(ctx context.Context, f baddisk.Fault) (end func()) {
	if f == baddisk.Stall {
		return d.stall()
	}
	if f == baddisk.Pauses {
		return baddisk.Pause(ctx, d.stall)
	}
	if f == baddisk.IgnoredFlushes {
		files := d.remains(true)
		d.change(func() { d.mu.flushed = files })
	}
	d.change(func() { d.mu.fault = f })
	return func() { d.change(func() { d.mu.fault = "" }) }
}

// remains returns the files that the next process would find.
func (d *device) remains(powerCut bool) image {
	d.mu.Lock()
	defer d.mu.Unlock()
	if powerCut && d.mu.fault == baddisk.IgnoredFlushes {
		return d.mu.flushed
	}
	files := image{}
	d.check(filepath.WalkDir(d.disk.dir, func(path string, entry fs.DirEntry, err error) error {
		files[path] = nil
		if err == nil && !entry.IsDir() {
			files[path], err = os.ReadFile(path)
		}
		return err
	}))
	if !powerCut {
		return files
	}
	for path, writes := range d.mu.unflushed {
		content := files[path]
		for _, old := range slices.Backward(writes) {
			copy(content[min(int(old.off), len(content)):], old.data)
		}
	}
	return files
}

func (d *device) detach() { d.change(func() { d.mu.detached = true }) }

// attach replaces all files, and resumes the faults.
func (d *device) attach(files image) {
	d.check(os.RemoveAll(d.disk.dir))
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if files[path] == nil {
			d.check(os.Mkdir(path, 0o700))
		} else {
			d.check(os.WriteFile(path, files[path], 0o600))
		}
	}
	d.change(func() {
		d.mu.detached = false
		clear(d.mu.unflushed)
	})
}

func (d *device) check(err error) {
	if err != nil {
		d.tb.Errorf("setup: %v", err)
	}
}
