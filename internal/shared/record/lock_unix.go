// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package record

import (
	"errors"
	"os"
	"syscall"
)

// ErrLocked is returned, wrapped in an *os.PathError, while another open file holds a conflicting lock.
var ErrLocked error = syscall.EWOULDBLOCK

// Lock opens the file at path, which it creates if necessary, and locks it with TryLock.
func Lock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	return closeOnError(f, TryLock(f))
}

// LockShared opens the existing file at path for reading, and takes a shared lock without waiting.
func LockShared(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return closeOnError(f, flock(f, syscall.LOCK_SH|syscall.LOCK_NB))
}

// TryLock locks f exclusively with flock(2), without waiting. The lock belongs to the open file: it conflicts with other
// opens in the same process, and child processes that inherit f share it until the last of them closes it or exits.
func TryLock(f *os.File) error { return flock(f, syscall.LOCK_EX|syscall.LOCK_NB) }

// Unlock releases the lock and closes f. Unlike Close alone, it also releases a lock that a child process shares, such
// as one that was forked and has not called exec yet.
func Unlock(f *os.File) error { return errors.Join(flock(f, syscall.LOCK_UN), f.Close()) }

func flock(f *os.File, how int) error {
	if err := syscall.Flock(int(f.Fd()), how); err != nil {
		return &os.PathError{Op: "flock", Path: f.Name(), Err: err}
	}
	return nil
}

func closeOnError(f *os.File, err error) (*os.File, error) {
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
