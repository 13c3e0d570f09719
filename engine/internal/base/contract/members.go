// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import "time"

// Members are the servers of a partition, as its leader sees them.
type Members struct {
	// Index increases when a server joins, leaves, or changes in a field that is not volatile.
	Index   uint64
	Leader  string // ID of the server
	Term    uint64
	Servers []Member // in the order of raft's configuration
}

// A Member is one server of a partition.
type Member struct {
	ID      string // in raft's configuration
	Node    string
	NodeID  string // empty until the server has reported it, like Version
	Address string // host:port of its server port
	Version string
	// Locality is the server's location, such as region=us-east4,zone=us-east4-a, or empty.
	Locality string
	Voter    bool
	// Alive reports whether the server has acknowledged the leader within the last few seconds.
	Alive                    bool
	CreateIndex, ModifyIndex uint64 // of Members.Index

	// The remaining fields are volatile. Healthy reports whether the server responds promptly and lags little, so that the
	// leader can count on it. Since is when that last changed.
	Healthy             bool
	Since               time.Time
	Silent              time.Duration // since its latest acknowledgement
	LastTerm, LastIndex uint64        // of its log; 0 if the leader does not know them yet
}
