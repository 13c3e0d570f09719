// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import "time"

// LeaderPlacement is the state of a partition's leader placement, as one server sees it.
type LeaderPlacement struct {
	Mode              string `json:"mode"` // auto | off
	PreferredLocality string `json:"preferred_locality,omitempty"`
	// Decision explains why leadership stays or is about to move. Only the leader reports it.
	Decision string `json:"decision,omitempty"`
	// Voters are sorted by ID.
	Voters []PlacementVoter `json:"voters"`
	// LastMove is nil if no running server remembers a transfer by leader placement or by an operator.
	LastMove *LeaderMove `json:"last_move,omitempty"`
}

// PlacementVoter is a voter as a possible leader.
type PlacementVoter struct {
	ID       string `json:"id"`
	Locality string `json:"locality,omitempty"`
	// QuorumLatencyMS is the round-trip time in which the server reaches a majority. It is 0 if that is unknown.
	QuorumLatencyMS float64 `json:"quorum_latency_ms,omitempty"`
	// Ineligible is why leadership would not move to the server now.
	Ineligible string `json:"ineligible,omitempty"`
}

// LeaderMove is a leadership transfer between two servers, which are named by their IDs.
type LeaderMove struct {
	At     time.Time `json:"at"`
	From   string    `json:"from"`
	To     string    `json:"to"`
	Reason string    `json:"reason"` // latency | locality | slow_leader | manual
}
