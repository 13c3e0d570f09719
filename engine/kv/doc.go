// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kv is the key-value state machine of one partition: what a raft
// log entry means, and what the keys are once it is applied.
//
// Commands travel as bytes from the node that a client wrote to, to the
// leader, into a log entry and into every replica; they are encoded once,
// where they are born ([AppendCommand]), and a log entry is their
// concatenation behind a header ([AppendBatchHeader]).
//
// # What it guarantees
//
//   - Determinism. There is no clock, no randomness, no I/O and no map whose
//     order matters: replicas that apply the same entries have the same state,
//     and write the same snapshot byte for byte (from level 6 on: see level.go).
//   - An index of its own. The partition's index takes one step per command,
//     never one per log entry: two puts of one key that share an entry have
//     different ModifyIndexes, and a check-and-set on the first one fails.
//   - Exactly once, within a window. A command is known by its [ID]; one that
//     the node retried across an election returns its first result and
//     changes nothing (dedup.go).
//   - Reads never wait. A batch is applied to a private copy-on-write
//     transaction (tree.go) and published whole through one atomic pointer, so a
//     reader sees all of a log entry or none of it, without a lock.
//   - A list is of one state, however long it takes to read its pieces, and
//     costs the memory of one ([Scan]). What such readers keep of older states
//     is bounded: who is outrun by the writes hears so.
//   - Who waits for a change ([StateMachine.Wait]) misses none, and is woken by what it waits for alone.
//   - A snapshot is taken in the time it takes to copy the dedup window, and
//     written out while later entries are applied.
//
// Beside the keys are tables: sessions and locks, and the catalog of nodes, services and checks (catalog.go), which has an
// index of its own.
//
// # What it puts on disk
//
// Nothing by itself. Its two formats, the batch (command.go) and the
// snapshot (snapshot.go), end up in raft's log and snapshot store.
//
// # What it does not do
//
// It does not check authority, limits ([Command.Validate] is for the node
// that accepts a command) or leadership. It holds sessions, and ends none by itself: the leader
// has the clock.
package kv
