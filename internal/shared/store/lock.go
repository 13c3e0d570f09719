// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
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
	f, err := filelock.Lock(filepath.Join(dir, LockName))
	if errors.Is(err, filelock.ErrLocked) {
		return nil, fmt.Errorf("%s: %w: stop that engine first", dir, ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("locking the store: %w", err)
	}
	return &Lock{f: f}, nil
}

// Close releases the lock.
func (l *Lock) Close() error { return l.f.Close() }
