// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
)

// Engines and agents run only on Linux. The provider also links this package on other systems, but stores no log.

func (f osFile) Allocate(size int64) error {
	old, err := f.Size()
	if err != nil || old >= size {
		return err
	}
	return f.Truncate(size)
}

func (f osFile) SyncData() error { return f.Sync() }

// writeOut leaves writeback to the operating system.
func writeOut(*os.File, int64, int64) {}

// Lock implements FS. It always returns errors.ErrUnsupported.
func (OS) Lock(name string) (io.Closer, error) {
	return nil, fmt.Errorf("lock %s: %w", name, errors.ErrUnsupported)
}

var diskFailures = []error{syscall.EIO}
