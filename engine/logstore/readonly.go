// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/boltstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
)

// ReadOnly gives read access to the log of a stopped engine. It creates, modifies and removes no file, and no engine
// can open the log until Close.
//
// It does not repair the effects of a crash: the log ends with the last complete batch, as it will after the next
// start. Entries that only a side disk has are not included (see package failover).
type ReadOnly struct {
	reader
	backend Backend
	lock    *os.File // nil if no engine ever opened the directory
}

// reader is the read-only interface of a backend.
type reader interface {
	// FirstIndex, LastIndex and GetLog behave as they do in Store.
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, log *raft.Log) error
	Scan() (damage []error, torn int64, err error)
	io.Closer
}

// OpenReadOnly opens the log in dir, a partition's directory, for reading. It returns ErrNoLog if there is no log, and
// ErrLocked while an engine has it open.
func OpenReadOnly(dir string) (_ *ReadOnly, err error) {
	if err := checkNotEmptied(dir); err != nil {
		return nil, fmt.Errorf("opening raft log: %w", err)
	}
	b, found, err := Detect(dir)
	if err != nil {
		return nil, fmt.Errorf("opening raft log: %w", err)
	}
	if !found {
		return nil, fmt.Errorf("%w in %s", ErrNoLog, dir)
	}
	held, err := lockShared(dir)
	if err != nil {
		return nil, fmt.Errorf("opening raft log: %w", err)
	}
	r := &ReadOnly{backend: b, lock: held}
	if b == BoltDB {
		r.reader, err = boltstore.Inspect(dir)
	} else {
		r.reader, err = walstore.OpenReadOnly(filepath.Join(dir, walstore.DirName))
	}
	if errors.Is(err, boltstore.ErrTimeout) {
		err = fmt.Errorf("%w: a process has its database open: %w", ErrLocked, err)
	}
	if err != nil {
		err = fmt.Errorf("opening raft log %s (%s): %w", dir, b, err)
		if held != nil {
			err = errors.Join(err, held.Close())
		}
		return nil, err
	}
	return r, nil
}

// lockShared takes a shared lock on dir, which excludes engines but not other readers.
func lockShared(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockName)
	f, err := filelock.LockShared(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // a copy of a log has no lock, and gets none
	}
	if errors.Is(err, filelock.ErrLocked) {
		err = fmt.Errorf("%w: %s is locked by an engine", ErrLocked, path)
	}
	return f, err
}

// Backend names the implementation.
func (r *ReadOnly) Backend() Backend { return r.backend }

// Scan checks the log against its checksums: see walstore.ReadOnly.Scan.
func (r *ReadOnly) Scan() (damage []error, torn int64, err error) { return r.reader.Scan() }

// Close implements io.Closer.
func (r *ReadOnly) Close() error {
	err := r.reader.Close()
	if r.lock != nil {
		err = errors.Join(err, r.lock.Close())
	}
	return err
}
