// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/guard"
)

// A Store holds the raft log and the votes of one partition.
//
// Durability: when StoreLog, StoreLogs, DeleteRange, Set or SetUint64 returns nil, its effect survives a crash of the
// process or the machine. After an error, a reopened store has either all of the effect or none of it (as for a torn
// batch on wal), never a part.
//
// Concurrency: all methods are safe for concurrent use. Mutations of the log run one at a time, in order of arrival.
// Reads do not wait for a mutation in flight, and see the log either before or after it.
//
// Errors: a mutation with invalid arguments (see below) changes nothing, and the store stays usable. Any other error of
// a mutation or of background work is sticky, because the page cache may no longer match the disk. Every later mutation
// immediately returns the same error without touching the disk, until the store is reopened. Reads continue to work.
// Err and Failed report the sticky error.
//
// Corruption: every read is verified. A damaged file is reported as a
// *vfs.CorruptError, never as raft.ErrLogNotFound.
//
// No method has a deadline: a call blocks for as long as the disk hangs.
type Store interface {
	// FirstIndex and LastIndex return 0 for an empty log. They do no I/O.
	//
	// GetLog returns raft.ErrLogNotFound, unwrapped because raft compares with ==, for an index outside the log. Data
	// and Extensions are copies.
	//
	// StoreLogs atomically appends a batch with one sync. The indexes of a batch are consecutive. On a monotonic store
	// the first index must follow LastIndex or, if the log is empty, be above 0. Other batches are rejected, and the
	// store stays usable. boltdb allows gaps and overwrites an existing index. An empty batch does nothing. The entries
	// are not retained after the call.
	//
	// DeleteRange deletes min..max inclusive. wal rejects a range that is neither a prefix nor a suffix of the log;
	// boltdb deletes any range. A range outside the log, or with min > max, does nothing. On wal, deleting a prefix
	// costs one commit of the meta database and the removal of each dropped segment. On boltdb it takes time
	// proportional to the number of entries.
	raft.LogStore

	// Get and GetUint64 return ErrKeyNotFound for a key that is not set. An
	// empty value counts as not set. Set costs one commit of a B+tree on both
	// backends (two syncs), so it is for votes and terms, not for the write path.
	raft.StableStore

	// IsMonotonic reports whether the store rejects gaps in the log. If so, raft removes all old entries after it
	// restores a snapshot.
	raft.MonotonicLogStore

	// Close waits for mutations in flight and for background work, and then releases the files and the lock. It does
	// not sync, because everything acknowledged is already durable. It is idempotent, and blocks while the disk hangs.
	io.Closer

	// Backend returns the effective backend.
	Backend() Backend

	// Err returns the sticky error, nil while the store is usable.
	Err() error

	// Failed is closed when the sticky error is set. Nothing is ever sent.
	Failed() <-chan struct{}
}

// Backend names an implementation. The names are those of Consul's
// raft_logstore.backend.
type Backend string

const (
	// WAL is raft-wal: segments of a write-ahead log, in wal/.
	WAL Backend = "wal"
	// BoltDB is raft-boltdb: one B+tree file, raft.db.
	BoltDB Backend = "boltdb"
)

// Default is the backend of a new log if none is configured.
const Default = WAL

// Backends lists the known backends in the order in which they are shown.
func Backends() []Backend { return []Backend{WAL, BoltDB} }

// Parse reads a backend's name as a user wrote it. The empty string is the
// default.
func Parse(s string) (Backend, error) {
	if s == "" {
		return Default, nil
	}
	var known []string
	for _, b := range Backends() {
		if s == string(b) {
			return b, nil
		}
		known = append(known, fmt.Sprintf("%q", b))
	}
	return "", fmt.Errorf("%w %q: use one of %s", ErrUnknownBackend, s, strings.Join(known, ", "))
}

// String returns the name as it is configured.
func (b Backend) String() string { return string(b) }

// A Scrubber is a Store that can verify its files while it is in use.
type Scrubber interface {
	// Scrub reads the log's files from the disk rather than the page cache and verifies them. It returns a
	// *vfs.CorruptError for the first damaged file. Damage to deleted entries and unused space is not an error.
	//
	// It reads in small steps and calls pace with the size of each. While pace runs, Scrub holds nothing that delays
	// appends, truncations or Close. An error of pace or ctx stops it and is returned, as is ErrClosed after Close.
	Scrub(ctx context.Context, pace func(bytes int) error) error
}

// A BatchSetter is a Store that can store several stable values atomically.
type BatchSetter interface {
	// SetAll stores values as Set does and numbers as SetUint64 does, at the cost of a single Set. After a crash,
	// either all of them are stored or none is.
	SetAll(values map[string][]byte, numbers map[string]uint64) error
}

var (
	// ErrUnknownBackend is returned by Parse and Open for a name that is not in Backends.
	ErrUnknownBackend = errors.New("unknown raft log backend")

	// ErrBothBackends is returned by Detect and Open if a directory holds both raft.db and a log in wal/. The files do
	// not show which is newer, so an operator must decide.
	ErrBothBackends = errors.New("two raft logs in one directory")

	// ErrIncomplete is returned by Detect and Open if part of a log is missing or has an impossible size, for example
	// segments without the database that lists them. Starting with an empty log instead would lose votes and
	// acknowledged entries.
	ErrIncomplete = errors.New("incomplete raft log")

	// ErrNoLog is returned by OpenReadOnly for a directory without a log.
	ErrNoLog = errors.New("no raft log")

	// ErrLocked is returned by Open while another process has the log open, and by OpenReadOnly while an engine has it
	// open.
	ErrLocked = errors.New("raft log is in use by another process")

	// ErrClosed is returned by every method after Close.
	ErrClosed = fs.ErrClosed

	// ErrKeyNotFound is returned by Get and GetUint64 for a key that was never
	// set. Raft compares the text, so it must stay "not found".
	ErrKeyNotFound = guard.ErrKeyNotFound
)
