// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"io"

	"github.com/hashicorp/raft"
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
