// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A candidate requests votes while it stores its own (votes.go). Raft's main loop waits for that write, and only then
// receives the responses, so the server cannot lead a term that it could forget.
//
// After a power failure during the write, the server may campaign in the same term again, and the voters then repeat their
// votes without comparing logs. So an early request names only a log that is already durable. Until the second campaign,
// only the leader of an earlier term can shorten that log, and it removes nothing that is committed.
//
// The target of a leadership transfer sends no early requests: if its disk hangs, the leader must stay.

// errAbstaining means that this server has stepped down, and lets another one win the election.
var errAbstaining = errors.New("this server stepped down because its entries did not reach the others")

// campaign is the state of this server's part in elections. The zero value is ready to use.
type campaign struct {
	asked        atomic.Pointer[raft.RequestVoteRequest] // the request that raft is about to receive, or is handling
	abstainUntil atomic.Pointer[time.Time]

	mu         sync.Mutex
	early      map[raft.ServerID]*earlyRequest // of the latest campaign
	candidates map[candidacy]raft.ServerID     // the first server that requested this one's vote
}

// A candidacy is all that raft remembers of a candidate.
type candidacy struct {
	term    uint64
	address string
}

var errRivalAtAddress = errors.New("another server may have campaigned from this address in this term")

// claimAddress refuses a candidate that has taken over the address of a rival. Raft would repeat the rival's vote for it.
// current is raft's term. own is the address of this server, which may be that rival.
func (c *campaign) claimAddress(req *raft.RequestVoteRequest, current uint64, own string) error {
	if len(req.Addr) > 0 && string(req.Addr) == own {
		return errRivalAtAddress
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.candidates == nil {
		c.candidates = map[candidacy]raft.ServerID{}
	}
	maps.DeleteFunc(c.candidates, func(old candidacy, _ raft.ServerID) bool { return old.term < current })
	key, id := candidacy{req.Term, string(req.Addr)}, raft.ServerID(req.ID)
	first, known := c.candidates[key]
	if known && first != id {
		return errRivalAtAddress
	}
	c.candidates[key] = id
	return nil
}

// An earlyRequest is a vote request that was sent before raft's own.
type earlyRequest struct {
	req  *raft.RequestVoteRequest
	resp raft.RequestVoteResponse
	err  error
	done chan struct{} // closed when resp and err are set
}

// enteringTerm returns the candidate for which raft is about to vote in a new term, or nil. If that is this server, it
// requests the other votes. Raft's main loop calls it, so the state and the log do not change meanwhile.
func (t *Transport) enteringTerm(term uint64) (candidate []byte) {
	r := t.raft.Load()
	if r == nil {
		return nil
	}
	last := t.raft.lastEntry()
	if r.State() == raft.Candidate { // for any other reason to change its term, raft becomes a follower first
		header := t.header()
		header.Addr = t.EncodePeer(t.lease.self, t.LocalAddr())
		t.requestEarly(&raft.RequestVoteRequest{
			RPCHeader: header, Term: term, Candidate: header.Addr, //nolint:staticcheck // raft still sends Candidate
			LastLogIndex: last.Index, LastLogTerm: last.Term,
		})
		return header.Addr
	}
	if req := t.campaign.asked.Load(); req != nil && req.Term == term && len(req.Addr) > 0 && !claimOf(req).Before(last) {
		return req.Addr
	}
	return nil
}

func claimOf(req *raft.RequestVoteRequest) position {
	return position{Term: req.LastLogTerm, Index: req.LastLogIndex}
}

// requestEarly sends a vote request to the other voters, without waiting for them. It does nothing while this server still
// hears from a leader, as during a leadership transfer.
func (t *Transport) requestEarly(req *raft.RequestVoteRequest) {
	if t.checkLease() != nil || t.mayCampaign() != nil || t.ahead != nil && !t.ahead.Durable(req.LastLogIndex) {
		return
	}
	early := map[raft.ServerID]*earlyRequest{}
	for _, s := range t.servers() {
		e := &earlyRequest{req: req, done: make(chan struct{})}
		if s.Suffrage == raft.Voter && s.ID != t.lease.self && t.spawn(func() {
			defer close(e.done)
			e.err = t.requestVote(s.ID, s.Address, req, &e.resp)
		}) {
			early[s.ID] = e
		}
	}
	t.campaign.mu.Lock()
	defer t.campaign.mu.Unlock()
	t.campaign.early = early
}

// RequestVote implements raft.Transport. If the voter has granted the matching early request, it returns that response
// instead of sending another request.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.campaign.mu.Lock()
	e := t.campaign.early[id]
	t.campaign.mu.Unlock()
	if e != nil && e.req.Term == args.Term && claimOf(e.req) == claimOf(args) {
		if <-e.done; e.err == nil && e.resp.Granted {
			*resp = e.resp
			return nil
		}
	}
	if err := t.mayCampaign(); err != nil {
		return err
	}
	return t.requestVote(id, addr, args, resp)
}

// requestVote requests one vote. It repeats a request that times out while the campaign lasts, because the voter may still
// be storing its vote.
func (t *Transport) requestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	for start := time.Now(); ; {
		sent := time.Now()
		err := t.despiteRestart(func() error { return t.NetworkTransport.RequestVote(id, target(id, addr), req, resp) })
		if err == nil {
			t.voteTook(req.Term, time.Since(start))
		}
		if err == nil || time.Since(sent) < raftTimeout || !t.raft.campaigns(req.Term) {
			return err
		}
	}
}

// mayCampaign returns nil if this server may request votes.
func (t *Transport) mayCampaign() error {
	if t.stalled() {
		return errStalledNode
	}
	if until := t.campaign.abstainUntil.Load(); until != nil && time.Now().Before(*until) {
		return errAbstaining
	}
	if t.floor == nil {
		return nil
	}
	return t.floor.AllowsCandidate(t.last())
}

// Abstain keeps this server from campaigning for a while. It still votes.
func (t *Transport) Abstain(d time.Duration) { t.campaign.abstainUntil.Store(new(time.Now().Add(d))) }
