// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stall

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// The values of _IOWR('X', 119, int) and _IOWR('X', 120, int) on amd64 and arm64.
const (
	fiFreeze = 0xC0045877
	fiThaw   = 0xC0045878
)

// freeze returns when all in-flight writes to the file system have completed and new ones are blocked. It waits for
// earlier writes to be flushed to the disk.
func freeze(dir *os.File) error {
	for {
		err := unix.IoctlSetInt(int(dir.Fd()), fiFreeze, 0)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// errNotFrozen is the kernel's error for thawing a file system that is not frozen.
var errNotFrozen = unix.EINVAL

// thaw unfreezes the file system. errNotFrozen is not a failure: it was already thawed.
func thaw(dir *os.File) error { return unix.IoctlSetInt(int(dir.Fd()), fiThaw, 0) }

// Thawing can fail inside the file system (EIO), which then stays frozen, so it is retried.
const (
	thawPause = 100 * time.Millisecond
	thawTries = 600
)

// thawWithRetries retries until the file system is not frozen, at most thawTries times.
func thawWithRetries(dir *os.File) error {
	var err error
	for range thawTries {
		if err = thaw(dir); err == nil || errors.Is(err, errNotFrozen) {
			return nil
		}
		time.Sleep(thawPause)
	}
	return err
}
