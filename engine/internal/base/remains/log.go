// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package remains describes what is left of a damaged log. The backends and the side journal each read their own files, and
// package salvage replays the result.
package remains

import (
	"io"

	"github.com/hashicorp/raft"
)

// Entries reads a log of which any entry may be lost. It is not safe for concurrent use.
type Entries interface {
	// GetLog returns raft.ErrLogNotFound or a vfs.CorruptError for a lost entry.
	GetLog(index uint64, log *raft.Log) error
	io.Closer
}

// A Log is open for reading. No file is created, changed or opened for writing.
type Log struct {
	Entries
	// First and Last are the bounds of the entries that the log is known to have held, or zeros.
	First, Last uint64
	// EndKnown means that it held no entry after Last.
	EndKnown bool
	// Seams are the indexes at which two pieces meet whose connecting record is lost. The entries on one side may be ones
	// that a later leader replaced.
	Seams []uint64
	// Unverified means that the entries have no checksums.
	Unverified bool
	// Damage has a vfs.CorruptError for each problem that was found while the log was opened.
	Damage []error
}

// Lost returns a log of which nothing can be read.
func Lost(cause error) Log { return Log{Entries: noEntries{}, Damage: []error{cause}} }

type noEntries struct{}

func (noEntries) GetLog(uint64, *raft.Log) error { return raft.ErrLogNotFound }
func (noEntries) Close() error                   { return nil }
