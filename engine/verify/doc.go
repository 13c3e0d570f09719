// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package verify detects silent corruption of a raft log. It checks that a server wrote the same entries as its leader,
// and that it reads back what it wrote.
//
// A Log wraps a raft.LogStore. It sits below raft's log cache, so that its reads reach the store, and above every layer
// that writes.
//
//	leader                                     every server
//	Checkpoint → raft.ApplyLog                 StoreLogs receives the same entry
//	StoreLogs puts the sum of the entries      written sum ≠ checkpoint: in-flight corruption
//	since the last checkpoint into the         in the background, read the range back
//	entry, which raft then replicates          read sum ≠ written sum: storage corruption
//
// # Sums that follow the log
//
// The sum of a range is the sum, modulo 2^64, of the xxHash64 of its entries. Each hash includes the index, so order
// matters. Prefix sums can therefore be subtracted and rolled back: when a conflict truncates the log, the running sum
// is truncated with it (window.go). It never includes an entry that was truncated.
//
// A range is compared only with the sums that are known. If this server did not see all of it being written, because it
// restarted or installed a snapshot, the read sum is compared only with the leader's. A range is skipped if it was
// compacted or truncated, or if the reader is still busy with earlier ranges. Skipped ranges are counted by reason.
//
// # On disk and on the wire
//
// A checkpoint is stored in the Extensions of a log entry (checkpoint.go). The caller supplies the entry's Data, which
// must be a no-op for the state machine.
//
// # Out of scope
//
// The package neither repairs a log nor stops a server. It reports which server's log is corrupt, which entry if
// possible, and what to do. Like raft, it reads through the page cache, so a bad sector goes unnoticed while its page
// is cached. Each entry is compared once, soon after it was written. Check finds later corruption by reading the whole
// log of a stopped server.
package verify
