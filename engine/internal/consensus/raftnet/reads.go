// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

var errUnconfirmed = errors.New("no majority confirmed the leader")

// confirmTimeout is how long the nearest followers have to confirm a leader before all are contacted, in addition to the
// round trips of a handshake and a heartbeat.
const confirmTimeout = 10 * time.Millisecond

// LeaseStart returns the latest time at which a majority is known to have followed this server in term.
func (t *Transport) LeaseStart(term uint64) time.Time { return t.lease.since(term, time.Now()) }

// HasLease reports whether this server may serve a read in term without contacting its followers.
func (t *Transport) HasLease(term uint64) bool {
	now := time.Now()
	return now.Sub(t.lease.since(term, now)) < min(t.leaseTime, maxReadLease)
}

// Confirm returns nil if a majority regarded this server as the leader of term at some time after the call started.
//
// Raft's VerifyLeader contacts all followers and waits for the main loop twice. So Confirm first sends raft's heartbeat to
// the nearest followers that form a majority. If neither they nor this server know of a newer term, it has no leader: every
// majority that could have elected one includes one of them.
func (t *Transport) Confirm(term uint64) error {
	if t.HasGivenUp(term) {
		return raft.ErrNotLeader
	}
	start := time.Now()
	if t.pingNearest(term) && t.confirmed(term, start) {
		return nil
	}
	for range 10 {
		if err := t.await(t.raft.Load().VerifyLeader()); err != nil {
			return err
		}
		// VerifyLeader alone is not enough. It counts the response to a heartbeat that was sent before the call, and the
		// follower may have turned to another leader since.
		if t.confirmed(term, start) {
			return nil
		}
	}
	return errUnconfirmed
}

// confirmed reports whether a majority of the current voters has followed this server since the given time.
func (t *Transport) confirmed(term uint64, since time.Time) bool {
	t.RefreshVoters()
	return t.raft.Load().CurrentTerm() == term && !t.lease.since(term, time.Now()).Before(since)
}

// pingNearest sends a heartbeat to the nearest followers, and reports whether all responded in time. A follower that did
// not is ranked last until it has responded to raft's heartbeats for a while.
func (t *Transport) pingNearest(term uint64) bool {
	near := t.trips.nearest(t.lease.self, t.lease.voters())
	responses := make(chan raft.ServerID, len(near)) // buffered: the receiver may have left
	for _, id := range near {
		at := t.raft.addressOf(id)
		if at == "" || !t.spawn(func() {
			if t.AppendEntries(id, at, &raft.AppendEntriesRequest{RPCHeader: t.header(), Term: term}, new(raft.AppendEntriesResponse)) == nil {
				responses <- id
			}
		}) {
			return false
		}
	}
	late := time.NewTimer(confirmTimeout + 5*t.QuorumRoundTrip())
	defer late.Stop()
	for len(near) > 0 {
		select {
		case id := <-responses:
			near = slices.DeleteFunc(near, func(n raft.ServerID) bool { return n == id })
		case <-late.C:
			for _, id := range near {
				t.trips.markSlow(id)
			}
			return false
		}
	}
	return true
}

// ConfirmedBy reports whether this server and one other confirm its leadership of term. The other server must have
// been in that term after the read arrived there. Neither votes in a newer term before it has entered that term, so if
// the two are a majority, no other leader was elected before the read arrived.
func (t *Transport) ConfirmedBy(id []byte, term uint64) bool {
	t.RefreshVoters()
	return t.lease.majorityWith(id) && t.raft.Load().CurrentTerm() == term
}

// RefreshVoters updates the lease's voters from raft's configuration.
func (t *Transport) RefreshVoters() {
	servers := t.raft.Recorded() // each configuration has its own memory
	if len(servers) == 0 {
		return
	}
	if t.votersOf.Load() == &servers[0] {
		return
	}
	var voters []raft.ServerID
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s.ID)
		}
	}
	t.lease.setVoters(voters)
	t.votersOf.Store(&servers[0])
}
