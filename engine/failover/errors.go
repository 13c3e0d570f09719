// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

var (
	// ErrStalled is returned by a leader's StoreLogs alone: neither the primary
	// nor the side took the append in time. The append is undone; raft steps
	// down, and a node whose disks are well takes over. Never for a configuration.
	ErrStalled = errors.New("all disks of the log are stalled")
	// ErrOlderTerm is returned by SetUint64 for a term of raft's, its own or that of its vote, that is older than
	// the one that is there. Raft gives no vote then, and ends the process rather than go back.
	ErrOlderTerm = errors.New("the raft term must not decrease")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the log is closed")
	// ErrHung is returned by Open when a disk did not answer in time. The text
	// names the directory.
	ErrHung = errors.New("the disk is stalled")
	// ErrFailing is what Fatal gets when every write of the primary has been failing for MaxSync.
	// ErrFull or ErrReadOnly is wrapped with it where that is why.
	ErrFailing = errors.New("the disk is failing")
	// ErrFull and ErrReadOnly say why a disk fails.
	ErrFull     = errors.New("the disk is full")
	ErrReadOnly = errors.New("the disk is read-only")
	// ErrSideMissing is returned by Open when a side that may hold acknowledged
	// writes is not there.
	ErrSideMissing = errors.New("an armed side disk is missing")
	// ErrSideUnknown is returned by Open when a side was armed that the
	// configuration does not name any more.
	ErrSideUnknown = errors.New("an armed side disk is not configured")
	// ErrSidePath is returned by ValidateSide, and by Open, for a side that would
	// hang together with the store.
	ErrSidePath = errors.New("the side directory and the store overlap")
	// ErrSideUnusable is returned by OpenSide for a directory that is not there
	// or cannot be written.
	ErrSideUnusable = errors.New("the side disk is unavailable")
)

// diskAdvice names an error of the primary for what it is, where that is known, and says what to do.
func diskAdvice(err error) error {
	switch {
	case errors.Is(err, ErrFull), errors.Is(err, ErrReadOnly):
		return err
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w. Free up space on it: %w", ErrFull, err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w. Mount it read-write. If the kernel remounted it read-only, run fsck and check the disk for errors: %w", ErrReadOnly, err)
	}
	return err
}

// A damage matches ErrDamaged, and describes what is wrong with a file.
type damage struct{ err error }

func damaged(format string, args ...any) error { return damage{fmt.Errorf(format, args...)} }

func (d damage) Error() string   { return d.err.Error() }
func (d damage) Unwrap() []error { return []error{ErrDamaged, d.err} }

// inFile adds a path to an error. Damage becomes a vfs.CorruptError.
func inFile(path string, err error) error {
	if errors.Is(err, ErrDamaged) {
		return &vfs.CorruptError{Path: path, Err: err}
	}
	return fmt.Errorf("%s: %w", path, err)
}

// readExactly fills b from a file that must be long enough.
func readExactly(f vfs.File, b []byte, off int64) error {
	_, err := f.ReadAt(b, off)
	if errors.Is(err, io.EOF) {
		return damaged("the file ends before byte %d", off+int64(len(b)))
	}
	return err
}
