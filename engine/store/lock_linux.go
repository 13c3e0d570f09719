// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// A Lock keeps a second engine from opening a store. It is released by Close or when the process exits.
type Lock struct{ f *os.File }

// Open checks the identity as Check does and locks the store.
func Open(dir string, want Identity) (Identity, *Lock, error) {
	id, err := Check(dir, want)
	if err != nil {
		return Identity{}, nil, err
	}
	lock, err := LockDir(dir)
	if err != nil {
		return Identity{}, nil, err
	}
	return id, lock, nil
}

// LockDir locks the store in dir without reading its identity, which may be corrupt.
func LockDir(dir string) (*Lock, error) {
	path := filepath.Join(dir, LockName)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("locking the store: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // the locking error is more useful
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s: %w: stop that engine first", dir, ErrLocked)
		}
		return nil, fmt.Errorf("locking %s: %w", path, err)
	}
	return &Lock{f: f}, nil
}

// Close releases the lock.
func (l *Lock) Close() error { return l.f.Close() }
