// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kv is the key-value state machine of one partition. It defines what a raft log entry means, and holds the
// state that results from applying it.
//
// A command is encoded once, on the node that receives the client's request ([AppendCommand]). The same bytes travel to
// the leader, into a log entry and to every replica. A log entry is a header ([AppendBatchHeader]) followed by encoded
// commands.
//
// # Guarantees
//
//   - Determinism. The package uses no clock, randomness or I/O, and does not depend on map order. Replicas that apply
//     the same entries have the same state and, from level 6 on, write byte-identical snapshots (package formatlevel).
//   - Its own index. The partition's index advances per command, not per log entry. Two puts of one key in the same
//     entry have different ModifyIndexes, so a check-and-set against the first one fails.
//   - Exactly-once application, within a window. A command is identified by its [ID]. If a node retries it, for example
//     across an election, it returns its first result and changes nothing (dedup.go).
//   - Reads never block. A batch is applied to a private copy-on-write transaction (package btree) and published through one
//     atomic pointer, so a reader sees all of a log entry or none of it, without a lock.
//   - A list reflects a single state, however slowly its pages are read, and needs memory for only one page ([Scan]).
//     The old state that such readers retain is bounded: a reader that falls too far behind the writes gets an error.
//   - The index of a prefix, a page of its keys and its changes since an index cost what they return, and not what the
//     prefix holds ([Keyspace]).
//   - A blocking query ([StateMachine.Wait]) misses no change, and unrelated changes do not wake it.
//   - Taking a snapshot only copies the dedup window. The snapshot is written while later entries are applied.
//
// Besides keys, the state has tables: sessions, locks, and the catalog of nodes, services and checks (catalog.go),
// which has its own index.
//
// # Files by subject
//
// Start with schema.go, which declares every operation and table.
//
//	commands and entries   command, batch, result, dedup, machine, level, settings
//	keys                   read, scan, keyspace, tombstones*, transaction*
//	history of keys        history*
//	other tables           table, session, lock*, delay, idle, object, revoked, catalog*
//	reads and watches      query, wait, permissions, pin
//	snapshots and backups  snapshot, restore, export, load*, hash
//	memory and quotas      size, prefix_size, growth
//
// Package internal/btree holds the keys, internal/undo their history, and internal/wire encodes fields. None depends on the rest.
//
// # Storage
//
// The package does not write to disk. Its two formats, the batch (batch.go) and the snapshot (snapshot.go), are stored
// in raft's log and snapshot store.
//
// # Out of scope
//
// The state machine does not check permissions, leadership or limits; the node that accepts a command calls
// [Command.Validate]. It stores sessions but does not expire them, because only the leader has a clock.
package kv
