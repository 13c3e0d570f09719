// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A candidate that times out before the votes are stored starts another term, whose votes take as long. So the election
// timeout is the configured one plus twice the time that a vote is expected to take. Recent writes predict that time for
// the first round, and each round measures it for the next. The timeout delays only the repetition of a failed round: how
// soon followers notice a lost leader does not depend on it.

// maxWriteTime limits the prediction, so that writes that hung do not delay elections afterwards.
const maxWriteTime = 2 * time.Second

// writeTime returns how long this server's recent writes took, or the one in progress if that is slower.
func (t *Transport) writeTime() time.Duration {
	if t.ahead == nil {
		return 0
	}
	return min(t.ahead.WriteLatency(), maxWriteTime)
}

// electionTimer holds what the election timeout is computed from. The zero value is ready to use.
type electionTimer struct {
	mu         sync.Mutex
	configured time.Duration // 0 until raft runs
	term       uint64        // of the latest vote that was measured
	at         time.Time     // when that vote completed
	vote       time.Duration // the slowest vote since this server last knew a leader
}

// voteTook records how long a vote took in a term, on this server or on one that it asked.
func (t *Transport) voteTook(term uint64, took time.Duration) {
	r := t.raft.Load()
	if r == nil {
		return
	}
	e := &t.timer
	e.mu.Lock()
	// The limit lets the timeout at most triple per vote, so that one disk that hung does not delay the next round for long.
	e.term, e.vote = max(e.term, term), max(e.vote, min(took, max(r.ReloadableConfig().ElectionTimeout, maxWriteTime)))
	e.at = time.Now()
	e.mu.Unlock()
	t.adjustElectionTimeout()
}

// awaitCandidate delays a campaign of this server while the candidate that it last voted for may still be collecting slower
// votes. It returns false if a leader appears meanwhile.
func (t *Transport) awaitCandidate() bool {
	e := &t.timer
	e.mu.Lock()
	wait := e.vote - time.Since(e.at)
	e.mu.Unlock()
	if wait <= 0 {
		return true
	}
	retry.Sleep(t.ctx, wait)
	_, leader := t.following()
	return leader == ""
}

// adjustElectionTimeout updates raft's election timeout, which applies from the next round on. Raft must be running.
func (t *Transport) adjustElectionTimeout() {
	e, write := &t.timer, t.writeTime()
	if t.stalled() {
		write = 0 // a hang predicts nothing about the writes after it
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	current := t.raft.Load().ReloadableConfig().ElectionTimeout
	e.configured = cmp.Or(e.configured, current)
	if term, leader := t.following(); leader != "" && term >= e.term {
		e.vote = 0
	}
	// A vote takes two flushes, and may have to wait for an append.
	if want := e.configured + (2 * max(e.vote, 3*write/2)).Truncate(e.configured/10); want != current {
		_ = t.raft.Reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = want }) // valid: it is not below the configured one
	}
}
