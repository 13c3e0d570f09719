// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// lease knows when a majority last confirmed this node as leader. Raft has a
// lease too, but checks it on its main loop, and while the disk hangs that
// loop does not run: a leader that is also cut off would then believe in
// itself for as long as the disk hangs. So reads ask this one.
//
// An acknowledgement counts from the time at which its request was sent: the
// follower heard of this leader then or later, and is patient for a heartbeat
// timeout from there. A lease no longer than that ends before the follower can
// vote for somebody else, as long as it acknowledges nothing while it votes
// and waits with its vote after a start (heartbeat.go). Clocks need not agree,
// only run at about the same speed.
type lease struct {
	self raft.ServerID

	mu struct {
		sync.Mutex
		term   uint64
		voters []raft.ServerID
		acks   map[raft.ServerID]Ack // of this term
		sorted []time.Time           // scratch
	}
}

// maxReadLease bounds the lease regardless of the leader's own timeouts. A follower may run with a lower
// raft_multiplier than its leader, and at the lowest it refuses votes for twice this long.
const maxReadLease = 500 * time.Millisecond

// Ack is the newest acknowledgement of one server.
type Ack struct {
	Sent time.Time
	Last uint64        // the last log index that the server has
	took time.Duration // for a request without entries, of late
}

func newLease(self raft.ServerID) *lease {
	l := &lease{self: self}
	l.mu.acks = make(map[raft.ServerID]Ack)
	return l
}

// acked records that a server took a request of term, sent at sent.
func (l *lease) acked(id raft.ServerID, term uint64, sent time.Time, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term < l.mu.term {
		return
	}
	if term > l.mu.term {
		l.mu.term = term
		clear(l.mu.acks)
	}
	a := l.mu.acks[id]
	if sent.After(a.Sent) {
		a.Sent = sent
	}
	a.Last = max(a.Last, last)
	l.mu.acks[id] = a
}

// answered records how long a server took for a request that no disk has to do with.
func (l *lease) answered(id raft.ServerID, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.mu.acks[id]
	if a.took == 0 {
		a.took = took
	}
	a.took += (took - a.took) / 8
	l.mu.acks[id] = a
}

// markSlow records that a server did not answer.
func (l *lease) markSlow(id raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.mu.acks[id]
	a.took = time.Minute
	l.mu.acks[id] = a
}

// nearest are the voters that are enough for a majority with this node, those that answer fastest.
func (l *lease) nearest() []raft.ServerID {
	l.mu.Lock()
	defer l.mu.Unlock()
	others := make([]raft.ServerID, 0, len(l.mu.voters))
	for _, id := range l.mu.voters {
		if id != l.self {
			others = append(others, id)
		}
	}
	need := len(l.mu.voters) / 2
	if len(others) == len(l.mu.voters) { // this node has no vote
		need++
	}
	took := func(id raft.ServerID) time.Duration {
		return cmp.Or(l.mu.acks[id].took, time.Hour) // nobody knows
	}
	slices.SortFunc(others, func(a, b raft.ServerID) int { return cmp.Compare(took(a), took(b)) })
	return others[:min(need, len(others))]
}

// setVoters tells who votes.
func (l *lease) setVoters(voters []raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.voters = voters
}

// since is the latest time of which it is known that a majority regarded this
// node as the leader of term; zero where there is none. now is its own vote.
func (l *lease) since(term uint64, now time.Time) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	times := l.mu.sorted[:0]
	for _, id := range l.mu.voters {
		switch {
		case id == l.self:
			times = append(times, now)
		case term == l.mu.term:
			times = append(times, l.mu.acks[id].Sent)
		default:
			times = append(times, time.Time{})
		}
	}
	l.mu.sorted = times
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}

// ackOf is the newest acknowledgement of a server, zero where there is none.
func (l *lease) ackOf(id raft.ServerID) Ack {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.acks[id]
}

// majorityWith tells whether this node and another one are a majority of those who vote.
func (l *lease) majorityWith(id []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.voters) <= 3 && string(id) != string(l.self) && slices.Contains(l.mu.voters, l.self) &&
		slices.ContainsFunc(l.mu.voters, func(v raft.ServerID) bool { return string(v) == string(id) })
}
