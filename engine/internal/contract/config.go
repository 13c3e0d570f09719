// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import "time"

// Server is one server of the cluster.
type Server struct {
	Name    string // its raft ID
	Address string // host:port of its server RPC
	Voter   bool
}

// Timing holds raft's timeouts; see the fields of the same name in
// raft.Config. The defaults suit a LAN. Tests shorten them.
type Timing struct {
	HeartbeatTimeout   time.Duration // 1 s
	ElectionTimeout    time.Duration // 1 s
	LeaderLeaseTimeout time.Duration // 500 ms
	CommitTimeout      time.Duration // 50 ms
	SnapshotInterval   time.Duration // 2 min
	SnapshotThreshold  uint64        // 8192 entries
	TrailingLogs       uint64        // 4096 entries
	// HandOverAfter is how long a leader whose log is on its side stays: 5 s.
	HandOverAfter time.Duration
	// ReplaceAfter is for how long a voter has been silent when a blank store of its
	// node may take its place: 1 min.
	ReplaceAfter time.Duration
	// DemoteAfter is for how long a voter has been silent when it loses its vote until it is back, where
	// three others keep theirs: 10 min.
	DemoteAfter time.Duration
	// SettleFor is for how long a server that joined has been caught up when it
	// gets its vote: 10 s.
	SettleFor time.Duration
	// EntriesInFlight is how many log entries a leader has under way at once;
	// commands that come meanwhile wait and share the next one. 1 by default:
	// with more, entries get smaller and the disk is no busier (measured with
	// 16 to 256 clients: 2 costs 5 to 15 % of the throughput, 4 up to 25 %).
	EntriesInFlight int
}
