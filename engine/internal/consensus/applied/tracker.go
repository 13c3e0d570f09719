// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package applied notices a leader whose log lacks entries that this server has applied. Raft assumes that no such leader
// exists, and would overwrite those entries and skip their replacements. One can be elected if a disk ignores flushes, or if a
// server runs on a copy of its store.
//
// Every server keeps an Outline of its log. A leader states its own in its requests (request.go), and a follower's Tracker
// compares the two before raft sees the request. Only a contradiction counts: missing knowledge never stops a server.
//
// The applied part of the outline is saved in the partition's file "applied" (record.go). Nothing waits for that file, so a
// crash forgets that the latest entries were applied.
package applied

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// ErrLost is returned for the request that shows a Loss, and for all later ones.
var ErrLost = errors.New("the leader's log lacks entries that this server has applied")

// A Loss is a range of this server's entries that a leader lacks. If the leader does not know its log that far back, it may
// have some entries at the start of the range.
type Loss struct {
	First, Last uint64
	Leader      string // its server ID
	Term        uint64 // that it leads
}

// Raft reads raft's state from memory. Both methods return zero values before raft has started.
type Raft interface {
	Applied() uint64
	Following() (term uint64, leader raft.ServerID)
}

// A Tracker follows one server's log. It is safe for concurrent use, and only Load and Persist do I/O.
type Tracker struct {
	raft Raft
	lost chan Loss // receives at most one; depth 1; never closed
	// grown wakes Persist after a change of the outline. Its depth is 1, and it is never closed.
	grown chan struct{}

	mu struct {
		sync.Mutex
		log     Outline
		applied uint64 // by an earlier process
		term    uint64 // that an earlier process had reached
		pending claim  // the latest one with entries, from the newest leader
		stopped bool   // a Loss was found
	}
}

// NewTracker returns the tracker of an empty log.
func NewTracker(r Raft) *Tracker {
	return &Tracker{raft: r, lost: make(chan Loss, 1), grown: make(chan struct{}, 1)}
}

// Lost receives the Loss, if one is ever found. The receiver must stop raft.
func (t *Tracker) Lost() <-chan Loss { return t.lost }

// Storing records consecutive entries, which replace all from their first index on. Call it before they are stored: a write
// that fails may still take effect.
func (t *Tracker) Storing(entries []*raft.Log) {
	if len(entries) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := entries[0].Index - 1
	t.mu.applied = min(t.mu.applied, kept)
	t.mu.log = t.mu.log.truncate(kept)
	for _, e := range entries {
		t.mu.log = t.mu.log.extend(spanOf(e))
	}
	t.wakeWriter()
}

// MayDelete returns ErrLost if the log must stay as it is. It repeats the check of the latest append, because raft may have
// applied more entries while that was queued.
func (t *Tracker) MayDelete() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.checkLocked(t.mu.pending)
}

// progressLocked returns the applied index, and a term by which that entry was committed. The term is therefore read last.
func (t *Tracker) progressLocked() (index, term uint64) {
	index = max(t.mu.applied, t.raft.Applied())
	term, _ = t.raft.Following()
	return index, max(term, t.mu.term)
}

// checkLocked returns ErrLost if a leader lacks applied entries. A former leader may lack them, and raft rejects its requests.
func (t *Tracker) checkLocked(c claim) error {
	if t.mu.stopped {
		return ErrLost
	}
	index, term := t.progressLocked()
	if c.term < term || !t.mu.log.contradicts(c.log, index) {
		return nil
	}
	loss := Loss{First: t.mu.log.shared(c.log) + 1, Last: index, Leader: c.leader, Term: c.term}
	if loss.Last < loss.First { // entries of a rival election, which may have been committed
		loss.Last = t.mu.log.end()
	}
	t.mu.stopped = true
	t.lost <- loss
	return ErrLost
}
