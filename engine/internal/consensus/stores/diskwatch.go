// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

// sizeInterval is the maximum age of the free space in a store's status, as long as its disk responds.
const sizeInterval = 10 * time.Second

// diskWatch polls the sizes of stores and side disks, and the devices of side disks, so that status requests never wait for
// a disk. Each disk has its own goroutine, which exits on close or, if the disk hangs, with the process.
type diskWatch struct {
	disks Disks
	log   hclog.Logger
	stop  chan struct{} // closed by close
}

type watchedDisk struct {
	path   string
	size   *atomic.Pointer[space.Size]
	mount  *atomic.Pointer[mountinfo.Mount] // nil for a store, whose open files pin its mount
	polled func(space.Size)                 // may be nil
	failed bool                             // the last poll failed, and that was logged
}

// watchDisks polls the stores synchronously, because their disks have just responded, and then all disks in the background.
func (set *Set) watchDisks() *diskWatch {
	w := &diskWatch{disks: set.cfg.Disks, log: set.log, stop: make(chan struct{})}
	for _, s := range set.stores {
		d := &watchedDisk{path: s.cfg.Path, size: &s.size}
		w.poll(d)
		go w.run(d)
	}
	for _, s := range set.sides {
		d := &watchedDisk{path: s.path, size: &s.size, mount: &s.mount}
		d.polled = func(size space.Size) {
			if size.Total > 0 {
				s.disk.SetFree(size.Free)
			}
			if set.cfg.Failover.JournalBudget == 0 {
				s.disk.SetHeadroom(set.sideBudget(size).Headroom)
			}
		}
		go w.run(d)
	}
	return w
}

func (w *diskWatch) run(d *watchedDisk) {
	tick := time.NewTicker(sizeInterval)
	defer tick.Stop()
	for {
		w.poll(d)
		select {
		case <-tick.C:
		case <-w.stop:
			return
		}
	}
}

func (w *diskWatch) poll(d *watchedDisk) {
	size, err := querySize(w.disks, d.path)
	if err == nil && d.mount != nil {
		var m mountinfo.Mount
		if m, err = mountinfo.MountOf(d.path); err == nil {
			d.mount.Store(&m)
		}
	}
	if err != nil && !d.failed {
		w.log.Warn("cannot determine the size or device of a disk", "path", d.path, "error", err)
	}
	if d.failed = err != nil; d.failed {
		return
	}
	d.size.Store(&size)
	if d.polled != nil {
		d.polled(size)
	}
}

func (w *diskWatch) close() { close(w.stop) }
