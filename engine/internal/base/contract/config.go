// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import "time"

// Server is one server of the cluster.
type Server struct {
	Name    string // its raft ID
	Address string // host:port of its server port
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
	// HandOverAfter is how long a leader keeps leading while its log is on the side disk: 5 s.
	HandOverAfter time.Duration
	// ReplaceAfter is how long a voter must be unresponsive before an empty store on its node may replace it: 1 min.
	ReplaceAfter time.Duration
	// DemoteAfter is how long a voter must be unresponsive before it loses its vote until it returns: 10 min. Three other
	// voters must remain.
	DemoteAfter time.Duration
	// KeepDeadServers disables that demotion, unless the cluster sets autopilot.cleanup_dead_servers.
	KeepDeadServers bool
	// SettleFor is how long a new server must stay caught up before it becomes a voter: 10 s.
	SettleFor time.Duration
	// ElectSoleVoter makes the only server of a partition campaign as soon as it starts, instead of after HeartbeatTimeout.
	ElectSoleVoter bool
	// EntriesInFlight is how many log entries a leader replicates concurrently if a majority is less than 1 ms away. Commands
	// that arrive meanwhile share the next entry. The default is 1: with more, entries get smaller and the disk is no busier.
	// With 16 to 256 clients, 2 costs 5 to 15 % of the throughput, and 4 up to 25 %. On a slower network, the leader adds
	// entries according to the round trip.
	EntriesInFlight int
}
