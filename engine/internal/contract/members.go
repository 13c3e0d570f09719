// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import "time"

// Members are the servers of a partition, as its leader sees them.
type Members struct {
	// Index grows when a server comes, goes, or changes in more than what is fleeting.
	Index   uint64
	Leader  string // ID of the server
	Term    uint64
	Servers []Member // in the order of raft's configuration
}

// Member is one of them.
type Member struct {
	ID      string // in raft's configuration
	Node    string
	NodeID  string // empty until the server has said it, as Version
	Address string // host:port of its server RPC
	Version string
	// Locality is where it stands, as region=us-east4,zone=us-east4-a; empty where nobody said.
	Locality string
	Voter    bool
	// Alive: it acknowledged something to the leader within the last seconds.
	Alive                    bool
	CreateIndex, ModifyIndex uint64 // of Members.Index

	// What follows is fleeting. Healthy: it answers promptly and lacks little of the log, as a server has to that the
	// leader counts on. Since is when that last changed.
	Healthy             bool
	Since               time.Time
	Silent              time.Duration // since its newest acknowledgement
	LastTerm, LastIndex uint64        // of its log; 0 where the leader has not heard it yet
}
