// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package salvage turns the files of a stopped server into a backup archive, however damaged they are.
//
//	source.go   finds and locks the partitions in the directories that an operator names
//	salvage.go  reads them, and writes the archive
//	replay.go   builds a state from the newest intact snapshot and the entries after it
//	changes.go  names what the omitted entries change
//	report.go   what the archive has and lacks
//
// The state of a partition is always the result of a prefix of a log that this server had. No entry is skipped: a later command
// may depend on it, so the result would be a state that never existed, such as a lock with the wrong holder.
//
// Only damage (vfs.ErrCorrupt) shortens an archive. Any other error, such as a missing permission or a newer format, is returned,
// because another attempt can recover more.
//
// The package opens no file of a store or a side disk for writing, and parses none itself. It does not combine the copies that
// several servers have of one partition, which is the job of package refill.
package salvage
