// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"sync"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Followers notice a silent leader at almost the same time (silence.go), and raft repeats a failed campaign only after one
// to two election timeouts. So the first round of pre-votes has to succeed, and for one candidate only:
//
//   - A request waits while the receiver still follows the leader, until it hears from that leader or gives up on it.
//   - A server supports one candidate, which may be itself, and switches only to a better one.
//
// Both only delay or refuse pre-votes, which raft's safety does not depend on. Later rounds are left to raft's random timers,
// so a candidate that cannot win blocks no other.

// errYielded means that this server supports another candidate.
var errYielded = errors.New("another server is a candidate")

// A candidate is a server that requests pre-votes. The zero value means that no server does.
type candidate struct {
	id   raft.ServerID
	last position
}

func candidateOf(req *raft.RequestPreVoteRequest) candidate {
	return candidate{raft.ServerID(req.ID), position{Term: req.LastLogTerm, Index: req.LastLogIndex}}
}

// beats reports whether c has the more complete log or, if the logs are equal, the lower ID.
func (c candidate) beats(other candidate) bool {
	return other.last.Before(c.last) || c.last == other.last && c.id < other.id
}

// A ballot records the candidate that this server supports in a round. A round is identified by the last contact with the
// leader. The zero value is ready to use.
type ballot struct {
	mu struct {
		sync.Mutex
		round     time.Time
		supported candidate
	}
}

// support reports whether this server supports c from now on. Without mayReplace, any earlier candidate keeps the support.
func (b *ballot) support(round time.Time, c candidate, mayReplace bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.mu.supported; b.mu.round.Equal(round) && s.id != "" && s.id != c.id && (!mayReplace || !c.beats(s)) {
		return false
	}
	b.mu.round, b.mu.supported = round, c
	return true
}

// withdraw ends the support for c.
func (b *ballot) withdraw(c candidate) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.supported == c {
		b.mu.supported = candidate{}
	}
}

// firstRound returns the last contact with the leader, and whether an early election may be in progress or about to start.
func (t *Transport) firstRound() (round time.Time, ok bool) {
	c := t.contact()
	limit := t.silenceLimit(c)
	// Raft gives up on the leader only after it has stored the last appends.
	return c.at, limit > 0 && time.Since(c.at) < 2*(limit+t.writeTime())
}

// preVote passes a pre-vote request to raft, or refuses it.
func (t *Transport) preVote(rpc raft.RPC, req *raft.RequestPreVoteRequest) {
	// Raft counts pre-votes as raft.rpc.requestVote.
	defer metrics.MeasureSince([]string{"raft", "rpc", "requestPreVote"}, time.Now())
	c := candidateOf(req)
	if round, ok := t.awaitLeaderLoss(); ok && !c.last.Before(t.last()) && !t.ballot.support(round, c, true) {
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader}, nil)
		return
	}
	t.acceptCandidate(&req.RPCHeader, c.last)
	select {
	case t.requests <- rpc:
	case <-t.ctx.Done():
	}
}

// awaitLeaderLoss waits until raft gives up on its leader in the first round. It returns false as soon as the leader
// makes contact, or if no first round is in progress.
func (t *Transport) awaitLeaderLoss() (round time.Time, lost bool) {
	round, ok := t.firstRound()
	for latest := round; ok && latest.Equal(round); latest, ok = t.firstRound() {
		if _, leader := t.following(); leader == "" {
			return round, true
		}
		if !retry.Sleep(t.ctx, t.leaseTime/100) {
			return round, false
		}
	}
	return round, false
}

// requestPreVote requests a pre-vote for this server, unless it supports another candidate.
func (t *Transport) requestPreVote(to raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.checkLease(); err != nil {
		return err
	}
	self := candidateOf(req)
	round, first := t.firstRound()
	if first && !t.ballot.support(round, self, false) {
		return errYielded
	}
	err := t.despiteRestart(func() error { return t.NetworkTransport.RequestPreVote(to, target(to, addr), req, resp) })
	switch {
	case err != nil || !first:
	case !resp.Granted:
		t.ballot.withdraw(self)
	case !t.ballot.support(round, self, false):
		return errYielded
	}
	return err
}
