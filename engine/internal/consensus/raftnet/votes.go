// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bytes"
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
)

// Raft needs three writes for a vote: the current term, the term of the vote and the candidate. It makes them first on the
// candidate and then on the voter, which on a slow disk takes longer than any election timeout. Votes stores all three
// values in one write when raft enters the term, and the candidate requests votes during its own write (campaign.go). An
// election therefore takes as long as one write.
//
// INVARIANT: raft's main loop continues past a new term, or past a vote, only when it is durable. So no granted vote, no
// acknowledgement and no act of a leader depends on anything that a power failure could undo.
//
// A vote is therefore stored before raft casts it, and raft may then refuse the candidate. After a restart, raft on its own
// grants that candidate's repeated request without comparing logs. So a vote is stored in advance only for a candidate whose log is
// at least as complete as this server's. The log grows afterwards only if the term already has a leader.

// A VoteLog is a stable store that can write several values together. Every write is durable when it returns.
type VoteLog interface {
	raft.StableStore
	SetAll(values map[string][]byte, numbers map[string]uint64) error
}

// Votes is raft's stable store. While raft runs, nothing else may write raft's keys to the log.
type Votes struct {
	log VoteLog
	t   *Transport

	// turn is held during a write, and guards the fields below. It is a channel because its holder waits for the disk.
	turn      chan struct{}
	started   bool   // raft has stored a term, which it does first when it starts
	term      uint64 // durable
	advance   []byte // the candidate of a durable vote in term that raft has not cast; may be nil
	voted     bool   // raft has cast a vote since it started
	stageTerm uint64 // the term of the vote whose candidate raft stores next
}

// NewVotes returns the stable store for the raft instance that uses t.
func NewVotes(log VoteLog, t *Transport) *Votes {
	return &Votes{log: log, t: t, turn: make(chan struct{}, 1)}
}

func (v *Votes) lock()   { v.turn <- struct{}{} }
func (v *Votes) unlock() { <-v.turn }

// SetUint64 implements raft.StableStore. The term of a vote becomes durable with its candidate, which raft stores next.
func (v *Votes) SetUint64(key []byte, n uint64) error {
	v.lock()
	defer v.unlock()
	switch {
	case string(key) == raftkey.LastVoteTerm:
		v.stageTerm = n
		return nil
	case string(key) != raftkey.CurrentTerm:
		return v.log.SetUint64(key, n)
	case v.started && n == v.term:
		return nil
	}
	return v.enterLocked(n)
}

// enterLocked stores a new term, together with the vote that raft is about to cast in it.
func (v *Votes) enterLocked(term uint64) (err error) {
	start := time.Now()
	var candidate []byte
	if v.started && term > v.term {
		candidate = v.t.enteringTerm(term)
	}
	if candidate == nil {
		err = v.log.SetUint64([]byte(raftkey.CurrentTerm), term)
	} else if err = v.storeVote(term, candidate); err == nil {
		v.t.voteTook(term, time.Since(start))
	}
	if err == nil {
		v.started, v.term, v.advance = true, term, candidate
	}
	return err
}

func (v *Votes) storeVote(term uint64, candidate []byte) error {
	return v.log.SetAll(map[string][]byte{raftkey.LastVoteCandidate: candidate}, map[string]uint64{raftkey.CurrentTerm: term, raftkey.LastVoteTerm: term})
}

// Set implements raft.StableStore.
func (v *Votes) Set(key, value []byte) error {
	if string(key) != raftkey.LastVoteCandidate {
		return v.log.Set(key, value)
	}
	v.lock()
	defer v.unlock()
	if v.advance == nil || v.stageTerm != v.term || !bytes.Equal(v.advance, value) {
		if err := v.storeVote(v.stageTerm, value); err != nil {
			return err
		}
	}
	v.advance = nil
	v.voted = true
	return nil
}

// GetUint64 implements raft.StableStore. It hides a vote that raft has not cast, so that raft applies all of its checks.
func (v *Votes) GetUint64(key []byte) (uint64, error) {
	v.lock()
	defer v.unlock()
	if string(key) == raftkey.LastVoteTerm && v.advance != nil {
		return 0, nil // any earlier vote was in an earlier term
	}
	return v.log.GetUint64(key)
}

// formerCandidate stands for the candidate of a vote from before the start. It is not an address.
const formerCandidate = "a former candidate"

// Get implements raft.StableStore. Raft stores a candidate as its address, and repeats its vote for any server there. That
// may be another server after a restart, so a vote from before the start still binds, but is never repeated.
func (v *Votes) Get(key []byte) ([]byte, error) {
	v.lock()
	defer v.unlock()
	value, err := v.log.Get(key)
	if string(key) == raftkey.LastVoteCandidate && len(value) > 0 && !v.voted {
		return []byte(formerCandidate), err
	}
	return value, err
}

// Rewrite stores the current term again, which tests the disks without changing anything. Raft must have started. It
// returns how long that took, or ctx's error. The write continues in that case, and the next call waits for it.
func (v *Votes) Rewrite(ctx context.Context) (time.Duration, error) {
	start := time.Now()
	select {
	case v.turn <- struct{}{}:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	done := make(chan error, 1) // buffered: the caller may be gone
	if !v.t.spawn(func() {
		defer v.unlock()
		done <- v.log.SetUint64([]byte(raftkey.CurrentTerm), v.term)
	}) {
		v.unlock()
		return 0, raft.ErrRaftShutdown
	}
	select {
	case err := <-done:
		return time.Since(start), err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}
