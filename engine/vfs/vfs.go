// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package vfs defines the file system interface of the engine's log stores, and implements it on the operating system.
// The interface is small, so that tests can implement disks that stall, fail or lose power.
//
// It makes the distinctions that a log needs: a file's content is made durable by SyncData and its name by SyncDir, and
// blocks that are only reserved (Allocate) differ from written ones. It is independent of any file format. Databases
// that map their file into memory, such as bbolt, cannot use it.
package vfs

import (
	"errors"
	"fmt"
	"io"
)

// FS creates, opens, renames and removes files, using operating system paths. All methods are safe for concurrent use,
// and may block while the disk hangs. Errors wrap those of package io/fs where applicable.
type FS interface {
	// Create creates a file and opens it for reading and writing. It fails with fs.ErrExist if the file exists. The
	// name is durable only after SyncDir.
	Create(name string) (File, error)

	// OpenReadWrite opens an existing file for reading and writing.
	OpenReadWrite(name string) (File, error)

	// Open opens an existing file for reading.
	Open(name string) (File, error)

	// Rename atomically renames a file within its directory, replacing any existing file. After a crash, the file has
	// exactly one of the two names. The new name is durable only after SyncDir.
	Rename(oldname, newname string) error

	// Remove removes a file. The removal is durable only after SyncDir.
	Remove(name string) error

	// List returns the names in dir that are not directories, sorted.
	List(dir string) ([]string, error)

	// SyncDir makes the names in dir durable.
	SyncDir(dir string) error

	// MkdirAll durably creates a directory and its parents, accessible only to the owner.
	MkdirAll(dir string) error

	// Lock locks the named file, creating it if needed. It does not wait, but returns ErrLocked if the lock is held,
	// even by a process that is stuck in the kernel on a hung disk. The error identifies the holder if possible. Close
	// or the exit of the process releases the lock.
	Lock(name string) (io.Closer, error)
}

// ErrLocked is returned by FS.Lock if the lock is held.
var ErrLocked = errors.New("locked by another process")

// File is an open file. ReadAt may run concurrently with any method; the caller must serialize the others. After Close,
// every method fails with fs.ErrClosed.
type File interface {
	io.ReaderAt
	// WriteAt writes only to the page cache. A write past the end grows the file, and the gap reads as zeros.
	io.WriterAt
	io.Closer

	// Size returns the file's length in bytes.
	Size() (int64, error)

	// Allocate makes the file at least size bytes long and reserves its blocks,
	// so that writing them cannot fail for lack of space. They read as zero. A
	// file system that cannot reserve only grows the file. The first write to a
	// reserved block still costs the file system a journal commit when it is
	// synced; writing zeros ahead of time pays that in advance.
	Allocate(size int64) error

	// SyncData makes content and length durable. It is fdatasync: where neither
	// length nor blocks changed since the last sync, no metadata is written.
	SyncData() error
}

// Truncater is a File that can be truncated. The files of this package and of vfstest implement it.
type Truncater interface {
	// Truncate sets the file's length to size and frees the blocks after it. The new length is durable only after
	// SyncData.
	Truncate(size int64) error
}

// ErrCorrupt matches every CorruptError.
var ErrCorrupt = errors.New("corrupt file")

// ErrChecksum is the cause of a CorruptError for a log entry that is present, but does not match its checksum. Its text
// continues a sentence.
var ErrChecksum = errors.New("fails its checksum")

// ErrOlderStore is the cause of a CorruptError for a store that lacks the writes before those in its journal. It needs the same
// repair as damage, but its files may all be intact, so the error's text does not call them corrupt.
var ErrOlderStore = errors.New("the store is older than its journal")

// A CorruptError reports that a file does not contain what was durably written to it: a checksum does not match, a
// part of the file is missing, or the disk cannot read it (ReadError). It is not returned for an incomplete write that was
// never acknowledged, for a format of a later version, or for a failed write.
type CorruptError struct {
	Path string
	Err  error // what is wrong, and where in the file
}

// Corrupt returns a CorruptError for the file at path. The format may wrap errors with %w.
func Corrupt(path, format string, args ...any) error {
	return &CorruptError{Path: path, Err: fmt.Errorf(format, args...)}
}

func (e *CorruptError) Error() string {
	if errors.Is(e.Err, ErrOlderStore) {
		return fmt.Sprintf("%s: %v", e.Path, e.Err)
	}
	return fmt.Sprintf("%s is corrupt: %v", e.Path, e.Err)
}

// Unwrap returns ErrCorrupt and the cause.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }
