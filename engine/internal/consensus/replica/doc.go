// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package replica runs one raft group on one server: the state machine, the view of the leader, and the paths of writes
// and reads. Features connect to it through package feature. Package membership decides when it starts, and as which server.
//
// # Writes
//
//	any server: Write numbers the command (origin, seq, floor) and encodes it once
//	   │ not the leader: package forward, one connection per peer and partition
//	   ▼
//	leader: admission → coalescer → log entry (1 MiB at most) → raft.Apply
//	   │ raft: the leader's disk and the followers' disks concurrently (package raftnet), then commit
//	   ▼
//	fsm.Apply: state machine, then a reply to every command of the entry
//
// The goroutine of the request passes the entry to raft, or writes to the leader's connection, unless another one is doing
// so. Raft's state machine goroutine replies and submits the next entry. A write on the leader therefore adds no goroutine
// switch, and a forwarded one adds two.
//
// If leadership or the connection is lost, the server resends the same bytes to the current leader until the retry window
// expires. The state machine recognizes the ID and returns the first result.
//
// # Reads
//
// Stale reads use the local state, once it has caught up after a start (freshness.go). Other reads use the leader's, once
// it has applied all earlier terms: default reads under its lease, consistent reads after a majority has confirmed it. A
// leader that transfers leadership first stops using its lease. A list reflects one state and is read in pages.
//
// # Bad disks and leadership
//
// The log fails over to its side disk without raft noticing. Condition returns the verdict on the store, which all decisions
// about disks read. The watchdog (watchdog.go) owns every leadership transfer, whether a caller requests it or the leader has
// trouble with its store or its links.
//
// # Goroutines
//
// The replica owns all goroutines that Start and Spawn create. Shutdown documents the order in which they stop.
package replica
