// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A disk has settled when no sync took longer than settledSync for settledFor.
const (
	settledSync = 20 * time.Millisecond
	settledFor  = time.Second
	settleLimit = 30 * time.Second
)

// settleDisk waits until the disk below dir has finished its earlier work. After an image is created or deleted, the
// kernel writes back and discards blocks for seconds, which delays every sync and would be measured as a slow write.
func settleDisk(ctx context.Context, dir string) (err error) {
	f, err := os.CreateTemp(dir, "holdfast-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := errors.Join(os.Remove(f.Name()), unix.Syncfs(int(f.Fd()))); err != nil {
		return err
	}
	start := time.Now()
	for quiet := start; time.Since(quiet) < settledFor; {
		if time.Since(start) > settleLimit {
			progress("the disk of %s is still busy after %v: expect slow writes", dir, settleLimit)
			return nil
		}
		before := time.Now()
		if _, err := f.WriteAt(make([]byte, controlSize), 0); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if time.Since(before) > settledSync {
			quiet = time.Now()
		}
		if err := pause(ctx, controlEvery); err != nil {
			return err
		}
	}
	return nil
}
