// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestPromise(t *testing.T) {
	var p promise
	if !errors.Is(p.vote(9, position{Term: 9, Index: 900}, 9), errForgot) || !errors.Is(p.stand(position{Term: 9, Index: 900}), errForgot) {
		t.Error("a server takes part in an election before it has heard of the others")
	}
	p.keep(position{Term: 5, Index: 500}, 7) // the others remember entry 500, and term 7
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
		if err := p.vote(tc.term, tc.last, tc.has); (err == nil) != tc.ok {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
	if p.stand(position{Term: 5, Index: 300}) == nil || p.stand(position{Term: 5, Index: 500}) != nil {
		t.Error("a server stands with a log that lacks what it acknowledged, or does not with one that has it")
	}
}

func TestMemory(t *testing.T) {
	var m memory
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
func TestPromiseAfterRecovery(t *testing.T) {
	var p promise
	p.keep(position{}, 0)
	p.require(6)
	if p.stand(position{Term: 5, Index: 900}) == nil || p.stand(position{Term: 6, Index: 10}) != nil {
		t.Error("the term of the recovery does not decide who may be elected")
	}
}

// A server that may have voted in a term still grants a pre-vote for it, so that the candidate can move past that term.
func TestPreVoteInRememberedTerm(t *testing.T) {
	bubble(t, func(t *testing.T, l *led) {
		l.promise.keep(position{}, 7)
		l.trans.promise, l.trans.last = &l.promise, l.lastPosition
		var resp raft.RequestPreVoteResponse
		req := &raft.RequestPreVoteRequest{RPCHeader: header("b"), Term: 7, LastLogIndex: 100, LastLogTerm: 6}
		if err := l.peer.RequestPreVote("a", "a", req, &resp); err != nil || !resp.Granted {
			t.Errorf("%+v, %v", resp, err)
		}
	})
}
