// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package refill restores the damaged entries and snapshots of a server from the other servers, before raft starts. The
// server keeps its ID, term and vote, and needs no leader.
//
//	inventory.go  what a server has intact
//	plan.go       which copies are provably the lost ones; pure
//	wire.go       the protocol
//	supplier.go   the end that sends, on running servers and on those that wait for a repair
//	peer.go       the end that receives
//	partition.go  the files of a partition that is not running
//	restore.go    executes a plan
//
// The kind of damage does not matter here: an entry can be read or it cannot. The package never shortens a log, and does
// not help a server that cannot prove its term, its vote or the end of its log. That server rejoins (package repair).
// docs/design/engine.md has the safety argument.
package refill
