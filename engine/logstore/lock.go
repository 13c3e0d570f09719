// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// lockName is the file whose lock keeps a second process from opening a log. bbolt locks its own files, but waits
// forever, because raft-wal sets no timeout.
const lockName = "LOCK"

// lock locks dir, or fails immediately with ErrLocked. The kernel releases the lock when the process has exited, which
// a stalled disk can delay.
func lock(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockName)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return f, nil
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = fmt.Errorf("%w: %s is locked; stop the other engine (or wait for it, if it is blocked on a stalled disk) and start again", ErrLocked, path)
	}
	return nil, errors.Join(err, f.Close())
}
