// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package walstore stores a raft log in raft-wal, but manages the files itself. An append costs one pwrite and one
// fdatasync to blocks that are already written, which is the minimum for a durable append.
//
// Unmodified raft-wal reserves a segment's blocks without writing them, and calls fsync. On ext4, each fsync then
// commits the journal because the file's timestamps changed, and so does the first write to each reserved block. That
// more than doubles the latency of a write. This package gives raft-wal a file system (types.VFS) and a segment filer
// that:
//
//   - sync with fdatasync;
//   - create the next segment by renaming a spare, which a background goroutine has filled with zeros;
//   - start a new log with a short segment, so that Open does not wait for 64 MiB of zeros;
//   - remove dropped segments in the background, off the append path;
//   - shrink a segment to its contents when a suffix truncation seals it (cut.go);
//   - create a short segment if the disk has no space for a full one, discarding an unfinished spare if necessary.
//
// It also repairs the effects of a crash before raft-wal opens the log (repair.go). raft-wal 0.4.1 cannot append to a
// segment that was sealed when the process died, and leaves the remains of torn batches after the tail.
//
// Reads do not go through raft-wal, which verifies no checksums: segment.go verifies every entry, and metadb.go the
// list of segments, terms and votes. tail.go distinguishes a torn write from corruption.
//
// # On disk
//
//	wal-meta.db              raft-wal's list of segments; votes and terms (bbolt)
//	<base index>-<id>.wal    segments, raft-wal's format unchanged
//	spare                    zeros, one segment long, synced; becomes a segment
//	spare.tmp                a spare that is being filled
//	durable-end              the length of the last segment, and how far it is known to be synced (mark.go)
//	<segment>.dropped-<n>    a copy of a torn batch that was removed at offset n; never read
//	<segment>.rewritten      a segment that a repair is writing (rewrite.go)
//
// Unmodified raft-wal can open this directory, and this package can open one that unmodified raft-wal has written.
//
// # Crash story
//
// spare.tmp is removed on open. It is renamed to spare only after its zeros are synced, so a spare of the right length
// is always valid. Using the spare takes one rename and one directory sync, after raft-wal has committed the new
// segment to wal-meta.db. A crash before the rename leaves a listed segment without a file, which raft-wal creates on
// open. A crash after it leaves an empty segment. No entry in a segment is acknowledged before the segment's name is
// durable.
//
// A sealed segment is shrunk after its seal is durable. wal-meta.db or the scan of the tail finds the seal whatever the
// file's length, so the truncation need not survive a crash. The next start repeats it.
//
// Data that Open reads may not be on disk. An earlier attempt may have failed after creating a file, or a sync may have
// failed and left its pages readable in the cache. Open therefore syncs the directory and rewrites the tail's last
// batch before anything is appended.
//
// # Out of scope
//
// The store neither retries nor reopens itself. After an error it rejects writes; logstore.Store explains why. It does
// not cache recent entries.
package walstore
