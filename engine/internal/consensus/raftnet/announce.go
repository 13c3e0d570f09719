// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"slices"
	"sync"
	"time"
)

// Raft reports a commit to its followers with the next append, or after 50 to 100 ms. Blocking queries and stale reads on a
// follower would wait that long. So if no append follows a commit, the pipeline sends an empty one.
//
// A follower commits no further than the end of a request (limitCommit). So the previous entry of an announcement is never
// older than the commit that it reports.

// announceAfter is how long a commit waits for an append to report it. Under steady load, one always does.
const announceAfter = time.Millisecond

// pipelineSet is the open pipelines of a transport.
type pipelineSet struct {
	mu   sync.Mutex
	open []*pipeline
}

func (s *pipelineSet) add(p *pipeline) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = append(s.open, p)
}

func (s *pipelineSet) remove(p *pipeline) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = slices.DeleteFunc(s.open, func(o *pipeline) bool { return o == p })
}

// Committed makes a leader report its commit index to its followers. It does not block.
func (t *Transport) Committed() {
	t.pipelines.mu.Lock()
	defer t.pipelines.mu.Unlock()
	for _, p := range t.pipelines.open {
		p.unreported.add(t.state.commit())
	}
}

// unreportedCommit is the commit that a follower has not been sent yet. Its timer expires only if no append reports it in
// time, so steady writes wake no goroutine for it.
type unreportedCommit struct {
	timer *time.Timer
	mu    struct {
		sync.Mutex
		index uint64 // 0 if there is none. Invariant: otherwise the timer runs, or take is about to be called.
	}
}

func newUnreportedCommit() *unreportedCommit {
	u := &unreportedCommit{timer: time.NewTimer(announceAfter)}
	u.timer.Stop()
	return u
}

// add records a commit. It does not postpone the announcement of an earlier one.
func (u *unreportedCommit) add(index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.index == 0 {
		u.timer.Reset(announceAfter)
	}
	u.mu.index = index
}

// reported records the commit index of a request to the follower.
func (u *unreportedCommit) reported(index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if index >= u.mu.index {
		u.mu.index = 0
		u.timer.Stop()
	}
}

// take removes and returns the commit, or 0.
func (u *unreportedCommit) take() uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	index := u.mu.index
	u.mu.index = 0
	return index
}

// announce reports the commits that no append has reported.
func (p *pipeline) announce() {
	for {
		select {
		case <-p.unreported.timer.C:
		case <-p.ctx.Done():
			return
		}
		if !p.lock() {
			return
		}
		req, due := p.last, p.unreported.take()
		if commit := p.t.state.commit(); req.LeaderCommitIndex < due && commit <= req.PrevLogEntry && p.t.replicates(p.id, req.Term) {
			req.LeaderCommitIndex = commit
			_, _ = p.send(&req) // a failure cancels ctx
		}
		p.unlock()
	}
}
