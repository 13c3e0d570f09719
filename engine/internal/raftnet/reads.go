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

// confirmTimeout is how long the nearest followers have to confirm a leader before
// all are asked.
const confirmTimeout = 10 * time.Millisecond

// LeaseStart returns the latest time at which a majority is known to have followed this server in term.
func (t *Transport) LeaseStart(term uint64) time.Time { return t.lease.since(term, time.Now()) }

// HasLease reports whether this server may serve a read in term without contacting its followers.
func (t *Transport) HasLease(term uint64) bool {
	now := time.Now()
	return now.Sub(t.lease.since(term, now)) < min(t.leaseTime, maxReadLease)
}

// Confirm returns nil if a majority took this node for the leader of term at some
// time after the call began.
//
// Raft's VerifyLeader asks all followers, and waits for the main loop twice. So
// the nearest ones that make a majority are asked first, with the heartbeat that
// raft would send. Nobody leads in a newer term as long as neither they nor
// this node know of one: each majority that could have elected him has one of
// them in it.
func (t *Transport) Confirm(term uint64) error {
	begun := time.Now()
	if t.ask(term) && t.confirmed(term, begun) {
		return nil
	}
	for range 10 {
		if err := t.await(t.raft.Load().VerifyLeader()); err != nil {
			return err
		}
		// VerifyLeader alone does not say it: it counts the answer to a heartbeat
		// that was sent before it was called, and a follower may have turned away
		// since it gave that answer.
		if t.confirmed(term, begun) {
			return nil
		}
	}
	return errUnconfirmed
}

// confirmed tells whether a majority of those who vote now has followed this node since a time.
func (t *Transport) confirmed(term uint64, since time.Time) bool {
	t.RefreshVoters()
	return t.raft.Load().CurrentTerm() == term && !t.lease.since(term, time.Now()).Before(since)
}

// ask sends a heartbeat to the nearest followers, and returns true when all of them have answered. One that does not is asked
// last from then on, until it has answered raft for a while.
func (t *Transport) ask(term uint64) bool {
	near := t.lease.nearest()
	answers := make(chan raft.ServerID, len(near)) // one from each that answers, whether somebody waits or not
	for _, id := range near {
		at := t.raft.addressOf(id)
		if at == "" || !t.spawn(func() {
			if t.AppendEntries(id, at, &raft.AppendEntriesRequest{RPCHeader: t.header(), Term: term}, new(raft.AppendEntriesResponse)) == nil {
				answers <- id
			}
		}) {
			return false
		}
	}
	late := time.NewTimer(confirmTimeout)
	defer late.Stop()
	for len(near) > 0 {
		select {
		case id := <-answers:
			near = slices.DeleteFunc(near, func(n raft.ServerID) bool { return n == id })
		case <-late.C:
			for _, id := range near {
				t.lease.markSlow(id)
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

// RefreshVoters tells the lease who votes.
func (t *Transport) RefreshVoters() {
	servers := t.raft.Servers() // each configuration has its own memory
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
