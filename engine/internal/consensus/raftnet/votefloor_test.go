// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestVoteFloor(t *testing.T) {
	var p VoteFloor
	if !errors.Is(p.allowsVote(9, position{Term: 9, Index: 900}, 9), errVoteFloor) || !errors.Is(p.AllowsCandidate(position{Term: 9, Index: 900}), errVoteFloor) {
		t.Error("a server takes part in an election before it has heard of the others")
	}
	p.Set(position{Term: 5, Index: 500}, 7) // the others remember entry 500, and term 7
	for _, tc := range []struct {
		name string
		term uint64
		last position
		has  uint64
		ok   bool
	}{
		{"a candidate that lacks what was acknowledged", 8, position{Term: 5, Index: 499}, 3, false},
		{"one that has it", 8, position{Term: 5, Index: 500}, 3, true},
		{"one with a newer entry in its place", 8, position{Term: 6, Index: 450}, 3, true},
		{"in a term in which it may have voted", 7, position{Term: 6, Index: 900}, 3, false},
		{"in a term whose vote is on its disk", 7, position{Term: 6, Index: 900}, 7, true},
	} {
		if err := p.allowsVote(tc.term, tc.last, tc.has); (err == nil) != tc.ok {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
	if p.AllowsCandidate(position{Term: 5, Index: 300}) == nil || p.AllowsCandidate(position{Term: 5, Index: 500}) != nil {
		t.Error("a candidate must be allowed exactly if its log has the acknowledged entry")
	}
}

func TestAckHistory(t *testing.T) {
	var m ackHistory
	m.acked("b", &raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 2})
	m.acked("b", &raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 11, Term: 2}, {Index: 12, Term: 3}}})
	m.acked("b", &raft.AppendEntriesRequest{}) // a heartbeat
	if got := m.of("b"); got != (position{Term: 3, Index: 12}) {
		t.Errorf("b acknowledged %v", got)
	}
	if got := m.of("c"); got != (position{}) {
		t.Errorf("c acknowledged %v", got)
	}
}

// After a recovery, only a server that holds the recovered membership is elected.
func TestVoteFloorAfterRecovery(t *testing.T) {
	var p VoteFloor
	p.Set(position{}, 0)
	p.Require(6)
	if p.AllowsCandidate(position{Term: 5, Index: 900}) == nil || p.AllowsCandidate(position{Term: 6, Index: 10}) != nil {
		t.Error("the term of the recovery does not decide who may be elected")
	}
}
