// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/mountinfo"
)

// sizeInterval is how old a store's free space in the status may be, while
// its disk answers.
const sizeInterval = 10 * time.Second

// diskWatch asks the file systems of stores and sides for their size, and sides for their device, so that
// nobody who wants an answer at once has to. One goroutine, which ends with
// close, or, where a disk hangs, with the process.
type diskWatch struct {
	disks []watchedDisk
	log   hclog.Logger
	stop  chan struct{} // closed by close
}

type watchedDisk struct {
	path   string
	size   *atomic.Pointer[diskSize]
	mount  *atomic.Pointer[mountinfo.Mount] // nil: it is what it was at the start, which a store's open files hold
	failed bool                             // the last look; said once
}

// watchDisks looks once at every store's disk, which has just been read, and
// goes on with all.
func (set *Set) watchDisks() *diskWatch {
	w := &diskWatch{log: set.log, stop: make(chan struct{})}
	for _, s := range set.stores {
		w.disks = append(w.disks, watchedDisk{path: s.cfg.Path, size: &s.size})
	}
	w.poll()
	for _, s := range set.sides {
		w.disks = append(w.disks, watchedDisk{path: s.path, size: &s.size, mount: &s.mount})
	}
	go func() {
		tick := time.NewTicker(sizeInterval)
		defer tick.Stop()
		for {
			w.poll()
			select {
			case <-tick.C:
			case <-w.stop:
				return
			}
		}
	}()
	return w
}

func (w *diskWatch) poll() {
	for i := range w.disks {
		d := &w.disks[i]
		total, free, err := statfs(d.path)
		if err == nil && d.mount != nil {
			var m mountinfo.Mount
			if m, err = mountinfo.MountOf(d.path); err == nil {
				d.mount.Store(&m)
			}
		}
		if err != nil && !d.failed {
			w.log.Warn("the size or the device of a disk is not known", "path", d.path, "error", err)
		}
		if d.failed = err != nil; !d.failed {
			d.size.Store(&diskSize{total, free})
		}
	}
}

func (w *diskWatch) close() { close(w.stop) }
