// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxReadLease bounds the lease regardless of the leader's own timeouts. A follower may run with a lower raft_multiplier
// than its leader, but even at the lowest multiplier it refuses votes for 1.2 times this duration (silence.go).
const maxReadLease = 500 * time.Millisecond

// lease tracks when a majority last confirmed this server as leader. Raft has its own lease, but checks it in its main
// loop, which does not run while the disk hangs. A leader that is also partitioned would keep serving reads for as long as
// the disk hangs, so reads check this lease instead.
//
// An acknowledgement counts from when its request was sent. The follower heard from this leader then or later, and waits
// longer than the lease from there (silence.go). So the lease expires before the follower can vote for another
// server, provided that the follower acknowledges nothing while it votes, and delays its vote after a start (heartbeat.go).
// Clocks need not agree, but must run at about the same rate.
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

// Ack is the latest acknowledgement from one server.
type Ack struct {
	Sent time.Time
	Last uint64 // the last log index that the server has
}

func newLease(self raft.ServerID) *lease {
	l := &lease{self: self}
	l.mu.acks = make(map[raft.ServerID]Ack)
	return l
}

// acked records that a server acknowledged a request of term that was sent at the given time.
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

func (l *lease) setVoters(voters []raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.voters = voters
}

// voters returns the current voters. The caller must not modify them.
func (l *lease) voters() []raft.ServerID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.voters
}

// since returns the latest time at which a majority is known to have regarded this server as the leader of term, or zero.
// The server's own vote counts as of now.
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

// ackOf returns the latest acknowledgement from a server, or zero.
func (l *lease) ackOf(id raft.ServerID) Ack {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.acks[id]
}

// majorityWith reports whether this server and one other are a majority of the voters.
func (l *lease) majorityWith(id []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.voters) <= 3 && string(id) != string(l.self) && slices.Contains(l.mu.voters, l.self) &&
		slices.ContainsFunc(l.mu.voters, func(v raft.ServerID) bool { return string(v) == string(id) })
}
