// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package reclaim frees the blocks of large deleted files in small steps.
//
// The kernel frees all blocks of a deleted file when its last descriptor is closed. On a file system that is mounted
// with discard, this can delay every sync on the disk, including those of the raft log, by hundreds of milliseconds.
//
// The package never deletes anything. It truncates a file only if the file has no name left and no other descriptor.
package reclaim

import (
	"os"
	"time"
)

const (
	step     = 8 << 20
	maxPause = 100 * time.Millisecond
)

// After calls remove, which may delete or replace some of the named files, and then frees their blocks. It takes about
// twice as long as deleting them would. If remove fails, nothing is truncated.
//
// A truncated file must not matter after a crash, so remove has to make its replacement durable.
func After(remove func() error, names ...string) error {
	var held []*os.File
	for _, name := range names {
		if f := hold(name); f != nil {
			held = append(held, f)
		}
	}
	err := remove()
	for _, f := range held {
		if err == nil {
			shrink(f)
		}
		_ = f.Close() // nothing was written; it frees the remaining blocks
	}
	return err
}

// shrink truncates an orphaned file in steps. It pauses for half of the time, so that others can use the disk.
func shrink(f *os.File) {
	for size := orphanSize(f) - step; size > 0; size -= step {
		start := time.Now()
		if f.Truncate(size) != nil {
			return
		}
		time.Sleep(min(time.Since(start), maxPause))
	}
}
