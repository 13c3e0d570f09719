// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package raftkey declares the keys under which hashicorp/raft keeps its term and its vote in a stable store. Raft does not
// export them, but Holdfast caches, batches, converts and salvages their values. The keys are also part of the stored data.
//
// engine/internal/consensus/raftnet/README.md lists this assumption with its test.
package raftkey

const (
	// CurrentTerm holds the latest term that the server has seen, as a uint64.
	CurrentTerm = "CurrentTerm"
	// LastVoteTerm holds the term of the server's latest vote, as a uint64.
	LastVoteTerm = "LastVoteTerm"
	// LastVoteCandidate holds the candidate that received this vote, as bytes.
	LastVoteCandidate = "LastVoteCand"
)
