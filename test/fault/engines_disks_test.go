// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
)

func (e *engine) point(d baddisk.Disk) string {
	if d == baddisk.Side {
		return e.side
	}
	return e.data
}

// supports reports whether this machine can give a disk the fault.
func (es *engines) supports(f baddisk.Fault) bool {
	switch {
	case f == baddisk.WriteError, f == baddisk.ReadOnly:
		return es.released == "" // a release does not call hookDisk
	case f.Delays(), f == baddisk.IgnoredFlushes:
		return len(es.devices) > 0
	}
	return es.thawer != nil
}

// impair begins one of baddisk.DiskFaults. flush applies to a slow disk.
func (e *engine) impair(d baddisk.Disk, f baddisk.Fault, flush time.Duration) (end func()) {
	point := e.point(d)
	switch f {
	case baddisk.Stall:
		return e.hang(point)
	case baddisk.Pauses:
		return baddisk.Pause(context.Background(), func() func() { return e.in.impair(point, faultdisk.Fault{Stall: true}) })
	case baddisk.Slow:
		return e.in.drag(flush, point)
	case baddisk.NearlyFull, baddisk.Full:
		free, _ := f.FreeBytes()
		return e.fill(point, free)
	case baddisk.WriteError, baddisk.ReadOnly:
		return e.refuseCalls(point, f)
	case baddisk.IgnoredFlushes:
		return e.in.impair(point, faultdisk.Fault{IgnoreFlushes: true})
	default:
		panic("real disks lack the fault " + f)
	}
}

// faultSuffix names the file next to a mount point from which an engine learns which of its calls fail.
const faultSuffix = ".fault"

// refuseCalls injects errors inside the engine's process. After errors of its device, ext4 stays read-only until it is
// mounted again, so that fault would not end without an operator.
func (e *engine) refuseCalls(point string, f baddisk.Fault) (end func()) {
	set := func(f baddisk.Fault, count int) {
		e.addDiskFaults(count)
		if err := os.WriteFile(point+faultSuffix, []byte(f), 0o600); err != nil {
			e.in.Fail("%s: %v", e.name, err)
		}
	}
	set(f, 1)
	return func() { set("", -1) }
}

// hookDisk runs in an engine's process. It applies the faults of refuseCalls, and bad sectors.
func hookDisk(point string) {
	var fault atomic.Pointer[baddisk.Fault]
	load := func() {
		name, _ := os.ReadFile(point + faultSuffix) // missing before the first fault
		fault.Store(new(baddisk.Fault(name)))
	}
	load()
	go func() { // until the process exits
		for range time.Tick(50 * time.Millisecond) {
			load()
		}
	}()
	iohook.Install(point, func(call iohook.Call) error {
		if call.Op == iohook.Read {
			return baddisk.CheckReadCall(call)
		}
		return fault.Load().Refusal(call)
	})
}

// fill consumes all but free bytes of a file system. It works in the background because the file system may be frozen, and
// end does not wait for the space to be released.
func (e *engine) fill(point string, free int64) (end func()) {
	e.addDiskFaults(1)
	name := filepath.Join(point, "filler")
	over := make(chan struct{}) // closed by end
	e.in.background.Go(func() {
		defer e.addDiskFaults(-1)
		if err := fill(name, free); err != nil {
			e.in.Note("%s: filling %s: %v", e.name, point, err)
		}
		<-over
		if err := os.Remove(name); err != nil {
			e.in.Note("%s: %v", e.name, err)
		}
	})
	return func() { close(over) }
}

func fill(name string, free int64) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	var at int64
	for size := int64(64 << 20); size >= 4096; {
		if unix.Fallocate(int(f.Fd()), 0, at, size) == nil {
			at += size
		} else {
			size /= 2
		}
	}
	if free > 0 {
		err = f.Truncate(max(at-free, 0))
	}
	return errors.Join(err, f.Sync(), f.Close())
}
