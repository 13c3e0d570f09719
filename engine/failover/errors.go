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
	// ErrStalled is returned by a leader's StoreLogs when neither disk completed the append in time. The append is
	// undone, and raft steps down so that a server with healthy disks can lead. It is never returned for a
	// configuration entry.
	ErrStalled = errors.New("all disks of the log are stalled")
	// ErrOlderTerm is returned by SetUint64 if raft's current term, or the term of its vote, would decrease. Raft then
	// refuses the vote, or exits rather than return to an earlier term.
	ErrOlderTerm = errors.New("the raft term must not decrease")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the log is closed")
	// ErrHung is returned by Open and Close, and passed to Fatal, when a disk does not respond in time. The message
	// names the directory.
	ErrHung = errors.New("the disk is stalled")
	// ErrFailing is passed to Fatal when all writes to the primary have failed for MaxSync. The error also matches
	// ErrFull or ErrReadOnly if that is the cause.
	ErrFailing = errors.New("the disk is failing")
	// ErrFull and ErrReadOnly are causes of ErrFailing.
	ErrFull     = errors.New("the disk is full")
	ErrReadOnly = errors.New("the disk is read-only")
	// ErrSideMissing is returned by Open when a side disk that may hold acknowledged writes is missing.
	ErrSideMissing = errors.New("an armed side disk is missing")
	// ErrSideUnknown is returned by Open when an armed side disk is no longer in the configuration.
	ErrSideUnknown = errors.New("an armed side disk is not configured")
	// ErrSidePath is returned by ValidateSide and Open when the side directory overlaps the store, so that both would
	// stall together.
	ErrSidePath = errors.New("the side directory and the store overlap")
	// ErrSideUnusable is returned by OpenSide for a directory that is missing or not writable.
	ErrSideUnusable = errors.New("the side disk is unavailable")
)

// diskAdvice classifies an error of the primary as ErrFull or ErrReadOnly if possible, and adds the remedy.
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

// permanent reports whether err is damage that no retry can overcome. A running log retries an unreadable file until
// MaxSync, like a failed write: the whole disk may be failing for a while, which is what the side disk is for.
func permanent(err error) bool {
	return errors.Is(err, vfs.ErrCorrupt) && !errors.Is(err, vfs.ErrUnreadable)
}

// inFile adds a path to an error. Damage becomes a vfs.CorruptError.
func inFile(path string, err error) error {
	if corrupt, ok := errors.AsType[*vfs.CorruptError](err); ok {
		err = damage{corrupt.Err} // the file may have been opened under a temporary name
	}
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

// checkVersion returns an error unless a part of a file has the supported version and its checksum is intact. The error
// is damage, except for a file of a later release.
func checkVersion(what string, version, supported int64, intact bool) error {
	switch {
	case vfs.IsNewer(version, supported, intact):
		return fmt.Errorf("%s has version %d, but this binary supports version %d: run the version that wrote it", what, version, supported)
	case !intact:
		return damaged("%s has a checksum mismatch", what)
	case version != supported:
		return damaged("%s has a damaged version field", what)
	}
	return nil
}
