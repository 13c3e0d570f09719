// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// position is the end of a log.
type position = lineage.Position

// A VoteFloor covers what a server may have promised before it started, but has no record of. A store that was restored
// from an older copy lacks entries that it acknowledged and votes that it cast. So a server that starts with a log queries
// the others first, and takes part in no election until a majority has responded. What they remember then counts as if it
// were in its own log.
//
// In case all servers that remember have restarted too, package membership sets the floor later and higher for a limited time.
type VoteFloor struct {
	mu struct {
		sync.Mutex
		known     bool     // a majority has responded
		acked     position // the newest entry that another server remembers from this one
		term      uint64   // the newest term that another server knows of
		recovered uint64   // the term of the last recovery's membership entry
	}
}

var errVoteFloor = errors.New("this server may have lost votes or acknowledged entries")

// Set records what the other servers remember.
func (p *VoteFloor) Set(acked position, term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.known, p.mu.acked, p.mu.term = true, acked, term
}

// Require restricts elections to candidates whose log reaches the term of a recovery. Any other candidate would count
// its votes against the membership from before the recovery.
func (p *VoteFloor) Require(term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.recovered = term
}

// Known reports whether Set has been called.
func (p *VoteFloor) Known() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.known
}

// allowsVote returns nil if the server may vote for a candidate in term whose log ends at last. current is the server's own
// term: its votes up to that term are on its disk.
func (p *VoteFloor) allowsVote(term uint64, last position, current uint64) error {
	if err := p.AllowsCandidate(last); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if term <= p.mu.term && current < term {
		return fmt.Errorf("%w: it may have voted in term %d", errVoteFloor, term)
	}
	return nil
}

// AllowsCandidate returns nil if the floor allows a server whose log ends at last to lead.
func (p *VoteFloor) AllowsCandidate(last position) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.mu.known:
		return fmt.Errorf("%w: it is waiting for the other voters to respond", errVoteFloor)
	case last.Term < p.mu.recovered:
		return errors.New("the candidate has not received the recovered membership")
	case last.Before(p.mu.acked):
		return fmt.Errorf("%w: it acknowledged entry %v, but the candidate's log ends at %v", errVoteFloor, p.mu.acked, last)
	}
	return nil
}

// An ackHistory records what other servers have acknowledged to this one.
type ackHistory struct {
	mu struct {
		sync.Mutex
		acked map[raft.ServerID]position
	}
}

// acked records a successful append: the server has all entries up to the request's last.
func (m *ackHistory) acked(id raft.ServerID, req *raft.AppendEntriesRequest) {
	at := endOf(req)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.acked == nil {
		m.mu.acked = map[raft.ServerID]position{}
	}
	if m.mu.acked[id].Before(at) {
		m.mu.acked[id] = at
	}
}

// of returns the latest entry that a server has acknowledged.
func (m *ackHistory) of(id raft.ServerID) position {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.acked[id]
}
