// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package boltstore stores a raft log in raft-boltdb's format: one bbolt file, raft.db, with log entries, votes and
// terms.
//
// An append commits a B+tree, which takes two fdatasyncs and, when the file grows or its free list changes, journal
// commits of the file system. This is the slower backend. It is kept because logs in this format exist, and because
// Consul's tools can read its file.
//
// A new database is written as raft.db.new, synced and renamed, so a crash leaves either no file or a valid one. (bbolt
// initializes a file in several steps, and cannot open a partly initialized one.) bbolt's two meta pages make commits
// atomic.
//
// Every entry has a checksum (entry.go), and every commit records which entries exist (runs.go) and a checksum of terms
// and votes (package boltfile). raft-boltdb ignores all three. Open adds them to whatever raft-boltdb has written
// (reader.protect). Before that, only damage to the structure or the encoding can be detected.
//
// The store neither retries nor reopens itself. After an error it rejects writes; logstore.Store explains why.
package boltstore
