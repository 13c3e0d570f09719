// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package logstore defines the contract of a partition's raft log, which holds log entries, votes and terms, and opens
// one of two backends.
//
// The directory of a partition (raft/<partition>/) contains:
//
//	wal/          backend wal (package walstore)
//	  wal-meta.db   list of segments, votes and terms (bbolt)
//	  <base>-<id>.wal  segments
//	raft.db       backend boltdb (package boltstore), everything in one file
//
// Only one of the two exists. An existing log keeps its backend, whichever is configured, because starting an empty log
// next to it would lose votes and acknowledged entries. Open returns a warning in that case. Only Convert changes the
// backend; exchange.go lists the intermediate states on disk.
//
// Detect identifies the backend without taking a lock or opening a database, so it is safe on a log that another
// process has open.
//
// OpenReadOnly is for tools that inspect the log of a stopped engine. It modifies no file, and neither does OpenRemains,
// which reads a log that is too damaged to open.
//
// Callers add the higher layers: the cache of recent entries (unless raft_logstore.disable_log_cache
// is set), verification against the leader's log, and failover to a side disk. A Store does not reopen itself after an
// error; the caller must do that.
package logstore
