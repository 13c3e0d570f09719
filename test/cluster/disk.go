// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
)

// Disk is a simulated disk with switches for its two most common faults. It is safe for concurrent use.
type Disk struct {
	*simdisk.Disk

	mu   sync.Mutex
	ends map[baddisk.Fault]func() bool
}

// set replaces the disk's fault of one kind, or only ends it.
func (d *Disk) set(how baddisk.Impairment, on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if end := d.ends[how.Fault]; end != nil {
		defer end()
	}
	delete(d.ends, how.Fault)
	if on {
		d.ends[how.Fault] = d.Impair(how)
	}
}

// Slow makes every flush take the given time. Zero removes the delay.
func (d *Disk) Slow(flush time.Duration) {
	d.set(baddisk.Impairment{Fault: baddisk.Slow, Flush: flush}, flush > 0)
}

// Freeze blocks all writes until Thaw is called. Reads are not blocked.
func (d *Disk) Freeze() { d.set(baddisk.Impairment{Fault: baddisk.Stall}, true) }

// Thaw releases all blocked writes.
func (d *Disk) Thaw() { d.set(baddisk.Impairment{Fault: baddisk.Stall}, false) }

// SlowDisks calls Slow on the data disks and side disks of all nodes.
func (c *Cluster) SlowDisks(flush time.Duration) {
	for _, m := range c.nodes {
		for _, d := range m.disks.all {
			d.Slow(flush)
		}
	}
}

// disks holds the disks of one node. It implements node.Disks.
type disks struct {
	simdisk.Set
	all      []*Disk
	syncTime time.Duration // added to every write to a log
}

func (ds *disks) add(dir string) {
	d := simdisk.New(dir, simdisk.Options{WriteTime: ds.syncTime})
	ds.Set = append(ds.Set, d)
	ds.all = append(ds.all, &Disk{Disk: d, ends: map[baddisk.Fault]func() bool{}})
}
