// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package scratch provides temporary directories that a later run removes if their process is killed.
//
// A process owns a directory by holding the lock on a file in it. The kernel releases the lock when the process exits
// for any reason, so a directory whose lock can be acquired is abandoned. The lock file gets its final name only after
// it is locked, so a directory that is still being created is never mistaken for an abandoned one.
//
//	<temporary directory>/
//	  <prefix><random>/
//	    lock           held while the process owns the directory
//	    ...            the process's files
package scratch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// The lock file's names after and before it is locked.
const (
	lockName = "lock"
	newLock  = "lock.new"
)

// Kind is a family of directories with a common prefix. Its methods are safe for concurrent use by multiple goroutines
// and processes.
type Kind struct {
	// Prefix is the prefix of the directories' names in os.TempDir.
	Prefix string
	// Release, if not nil, frees the external resources that belong to a directory. It is called before each attempt to
	// remove the directory.
	Release func(dir string) error
}

// Dir is a directory that this process owns.
type Dir struct {
	Path string
	kind Kind
	lock *os.File
}

// Make creates a directory whose path contains no symbolic links. If the process is killed during the call, an empty
// directory may be left behind.
func (k Kind) Make() (*Dir, error) {
	place, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		return nil, err
	}
	path, err := os.MkdirTemp(place, k.Prefix)
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path, kind: k}
	if d.lock, err = lockNew(path); err != nil {
		return nil, errors.Join(fmt.Errorf("locking %s: %w", path, err), os.RemoveAll(path))
	}
	return d, nil
}

func lockNew(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, newLock), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, lockName))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Remove removes the directory and releases its resources. If that fails, the next Sweep retries.
func (d *Dir) Remove() error {
	return errors.Join(d.kind.remove(d.Path), d.lock.Close())
}

// remove removes a directory whose lock is held. The lock file is removed last, so that Sweep finds the directory again
// after a failure.
func (k Kind) remove(dir string) error {
	if k.Release != nil {
		if err := k.Release(dir); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != lockName {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// Sweep removes the current user's abandoned directories.
func (k Kind) Sweep() error {
	place, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		return err
	}
	dirs, err := filepath.Glob(filepath.Join(place, k.Prefix+"*"))
	for _, dir := range dirs {
		held, lockErr := lockAbandoned(dir)
		if lockErr != nil {
			continue // in use, being created or swept, or owned by another user
		}
		err = errors.Join(err, k.remove(dir), held.Close())
	}
	if err != nil {
		return fmt.Errorf("removing what an earlier run left: %w", err)
	}
	return nil
}

// lockAbandoned acquires the lock of an abandoned directory.
func lockAbandoned(dir string) (*os.File, error) {
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil {
		return nil, err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || st.Uid != uint32(os.Geteuid()) {
		return nil, os.ErrPermission
	}
	path := filepath.Join(dir, lockName)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		_, err = os.Stat(path) // the previous holder may have removed the directory
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
