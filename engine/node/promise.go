// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// position is the end of a log.
type position = lineage.Position

// A promise is what a server may have promised before it started, and has no
// word of: a store that was put back from an older copy lacks entries that it
// acknowledged and votes that it gave. So a server that starts with a log asks
// the others first, and takes part in no election before a majority has answered.
// What they remember of it then counts as if it were in its log.
//
// What it does not cover: all those that remember are down, or restarted too.
type promise struct {
	mu struct {
		sync.Mutex
		known     bool     // a majority has answered
		acked     position // the newest entry that another server remembers from this one
		term      uint64   // the newest term that another server knows of
		recovered uint64   // the term of the last recovery's membership entry
	}
}

var errForgot = errors.New("this server may have forgotten what it promised")

// keep notes what the others remember.
func (p *promise) keep(acked position, term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.known, p.mu.acked, p.mu.term = true, acked, term
}

// require restricts elections to candidates whose log reaches the term of a recovery. Any other candidate would count
// its votes against the membership from before the recovery.
func (p *promise) require(term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.recovered = term
}

func (p *promise) isKnown() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.known
}

// vote returns nil where the server may give its vote to a candidate that stands
// in term with a log up to last. has is the server's own term: votes up to it
// are on its disk.
func (p *promise) vote(term uint64, last position, has uint64) error {
	if err := p.stand(last); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if term <= p.mu.term && has < term {
		return fmt.Errorf("%w: it may have voted in term %d", errForgot, term)
	}
	return nil
}

// stand returns nil where a server whose log ends at last may lead, as far as
// this one is asked.
func (p *promise) stand(last position) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.mu.known:
		return fmt.Errorf("%w: it has not heard of a majority yet", errForgot)
	case last.Term < p.mu.recovered:
		return errors.New("the candidate has not received the recovered membership")
	case last.Before(p.mu.acked):
		return fmt.Errorf("%w: it acknowledged entry %v, and the log of who would lead ends at %v", errForgot, p.mu.acked, last)
	}
	return nil
}

// recall asks the other servers what they remember of this one, until a majority of the voters has responded.
func (p *partition) recall(ctx context.Context) {
	for delay := beginEvery; !p.promise.isKnown(); delay = min(2*delay, beginRarely) {
		bound, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
		greetings := p.greetAll(bound)
		cancel()
		responded, acked, term := []string{p.node}, position{}, uint64(0)
		// The membership may have changed while this server was down, so that only a newer one has a live majority.
		memberships := [][]string{p.voterNodes()}
		last := p.lastPosition()
		for _, g := range greetings {
			if g.Replaced != "" {
				p.replacedBy(g.Replaced)
				return
			}
			if g.err != nil && !errors.Is(g.err, peernet.ErrRejected) { // the first release refuses a hello, but is running
				continue
			}
			responded = append(responded, g.server.Name)
			if last.Before(g.lineagePeer().Last) {
				memberships = append(memberships, g.Voters)
			}
			if at := (position{Term: g.AckedTerm, Index: g.Acked}); acked.Before(at) {
				acked = at
			}
			term = max(term, g.Term)
		}
		if slices.ContainsFunc(memberships, func(voters []string) bool { return isMajority(responded, voters) }) {
			p.promise.keep(acked, term)
			if last.Before(acked) {
				p.waits(fmt.Sprintf("this store is an older copy: it ends at entry %v, and the server acknowledged entry %v. It votes for nobody who has less", last, acked))
			}
			return
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
	}
}

// isMajority reports whether nodes include more than half of voters.
func isMajority(nodes, voters []string) bool {
	count := 0
	for _, v := range voters {
		if slices.Contains(nodes, v) {
			count++
		}
	}
	return 2*count > len(voters)
}

// voterNodes returns the node names of the voters in the latest raft configuration.
func (p *partition) voterNodes() (nodes []string) {
	for _, s := range p.servers() {
		if s.Suffrage == raft.Voter {
			nodes = append(nodes, peernet.NodeOf(string(s.ID)))
		}
	}
	return nodes
}

// lastPosition is where the log ends.
func (p *partition) lastPosition() position {
	r := p.running.Load()
	if r == nil {
		return position{}
	}
	stats := r.Stats() // from memory
	at := func(what string) position {
		index, _ := strconv.ParseUint(stats["last_"+what+"_index"], 10, 64)
		term, _ := strconv.ParseUint(stats["last_"+what+"_term"], 10, 64)
		return position{Term: term, Index: index}
	}
	end := at("log")
	if snapshot := at("snapshot"); end.Before(snapshot) {
		end = snapshot
	}
	return end
}

// A memory is what other servers acknowledged to this one.
type memory struct {
	mu struct {
		sync.Mutex
		acked map[raft.ServerID]position
	}
}

// acked notes an answer to a request: the server has all entries up to its last.
func (m *memory) acked(id raft.ServerID, req *raft.AppendEntriesRequest) {
	at := position{Term: req.PrevLogTerm, Index: req.PrevLogEntry}
	if n := len(req.Entries); n > 0 {
		at = position{Term: req.Entries[n-1].Term, Index: req.Entries[n-1].Index}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.acked == nil {
		m.mu.acked = map[raft.ServerID]position{}
	}
	if m.mu.acked[id].Before(at) {
		m.mu.acked[id] = at
	}
}

// of is the newest entry that a server acknowledged.
func (m *memory) of(id raft.ServerID) position {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.acked[id]
}
