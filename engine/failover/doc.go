// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package failover keeps a raft log writable while its disk is stalled. It wraps any log store of hashicorp/raft,
// called the primary. When the primary is late, a redo journal on a small second disk, the side disk, accepts all
// writes, including terms and votes. The primary catches up when it responds again.
//
//	raft ── StoreLogs, DeleteRange, Set ──▶ Log ──▶ applier ──▶ primary (raft-wal, raft-boltdb …)
//	                                         │                     └ fence: what is durable there
//	                                         └─ late? ─▶ Side ──▶ journal on the side disk
//
// The primary's directory holds failover.lock, failover.json (the log's random ID and its armed side disks) and the
// fence. The side disk holds side/.probe, and side/<store>/<partition>/ with LOCK and the journal files. Each format is
// drawn next to its encoder.
//
// An acknowledged operation survives any later power failure. A restart recovers a prefix of the operations that
// includes all acknowledged ones. While one of the two disks is healthy, no operation waits much longer than the hedge
// delay (hedge.go). ledger.go implements the rules behind these guarantees, and model_test.go checks them exhaustively.
// README.md lists the rules, the crash cases and the limits.
//
// A Log owns four goroutines, which Close stops in this order: the applier (applier.go), the watcher (switch.go), the
// caller of Outlast (switch.go) and the armer (arm.go). A Side owns a writer for each busy journal (side.go), the
// allocator of journal files (space.go) and the prober (probe.go). Side.Close stops them, and must be called after all
// logs on that disk are closed.
//
// Reads of entries that only the primary has wait while it is stalled or being reopened. Elections and leadership are
// left to the caller.
package failover
