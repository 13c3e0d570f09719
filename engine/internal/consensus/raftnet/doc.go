// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package raftnet is raft's transport, and contains everything that changes the safety argument of hashicorp/raft.
// A change to any of these files needs a review against docs/design/guarantees.md:
//
//	lease.go, reads.go  Reads are served under a lease, or after a confirmation that bypasses raft's main loop.
//	ahead.go            The leader replicates entries before they are on its own disk, and never commits on that basis.
//	pipeline.go         Appends do not wait for earlier responses. A follower merges them (appends_serve.go).
//	backlog.go          The transport sends entries that raft did not pass to it.
//	announce.go         The transport reports commits to followers.
//	snapshot.go         A follower rejects a snapshot that is older than its state, and the leader takes a new one.
//	applied.go          A follower refuses a leader whose log lacks entries that it has applied.
//	votefloor.go        A server that may have lost its votes or entries does not vote below what its peers remember.
//	votes.go            A term and its vote are stored together, before raft casts that vote.
//	campaign.go         A candidate requests votes while it stores its own, and counts none before.
//	heartbeat.go        A heartbeat bypasses raft's main loop only if it changes nothing. No vote follows a start too soon.
//	silence.go          A follower starts an election as soon as the leader's lease has expired, and never votes before.
//	transport.go        A candidate with a longer log need not be a voter in the local configuration. A follower
//	                    commits only entries that an append has matched.
//
// The other files change only how messages travel: appends have their own connections and encoding, and resume as soon as a
// follower returns. An idle leader omits raft's empty appends (idle.go). Pre-votes are ordered so that an election has
// one candidate (prevote.go), and the election timeout follows the disks (timeout.go). A leadership transfer prefers the
// connection of the heartbeats to a new one (transfer.go). A leader that has given up sends nothing more, even while raft's
// main loop hangs (giveup.go).
//
// README.md lists what each file assumes of raft, with the tests. A new interception needs a row there.
package raftnet
