// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package membership decides which servers belong to a raft group. Packages quorum and lineage make the decisions as
// pure functions; this package gathers their input and acts on them.
//
//	hello.go      the request that servers exchange outside of raft
//	bootstrap.go  a server without a log bootstraps or joins
//	votefloor.go  a restarted server asks what it may have acknowledged
//	rollcall.go   decides from the responses when it may vote, and for whom
//	autopilot.go  the leader adds, promotes, demotes and removes servers
//	health.go     the leader's view of the servers, which the others follow
//	rejoin.go     the leader permits a server to set a corrupt log aside
//	level.go      the format level rises above the floor when all servers support it
//	older.go      a server refuses to run beside one that lacks the floor
//	lineage.go    logs of different bootstraps and recoveries are kept apart
//	recover.go    peers.json recovers from the loss of a majority
//
// In the partition's directory it keeps the lineage record, and reads peers.json.
package membership
