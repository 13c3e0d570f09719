// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baredisk

import (
	"context"
	"errors"
	"fmt"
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

// Settle waits until the disk below dir has finished its earlier work. After a large file is created or deleted, the
// kernel writes back and discards blocks for seconds, which delays every sync and would be measured as a slow write.
func Settle(ctx context.Context, dir string) (err error) {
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
			fmt.Fprintf(os.Stderr, "the disk of %s is still busy after %v: expect slow writes\n", dir, settleLimit)
			return nil
		}
		before := time.Now()
		if _, err := f.WriteAt(make([]byte, writeSize), 0); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if time.Since(before) > settledSync {
			quiet = time.Now()
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
