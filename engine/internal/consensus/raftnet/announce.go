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
		select {
		case p.committed <- struct{}{}:
		default:
		}
	}
}

// announce reports the commits that no append has reported.
func (p *pipeline) announce() {
	delay := time.NewTimer(announceAfter)
	defer delay.Stop()
	for {
		select {
		case <-p.committed:
		case <-p.ctx.Done():
			return
		}
		due := p.t.state.commit()
		delay.Reset(announceAfter)
		select {
		case <-delay.C:
		case <-p.ctx.Done():
			return
		}
		if !p.lock() {
			return
		}
		req := p.last
		if commit := p.t.state.commit(); req.LeaderCommitIndex < due && commit <= req.PrevLogEntry && p.t.replicates(p.id, req.Term) {
			req.LeaderCommitIndex = commit
			_, _ = p.send(&req) // a failure cancels ctx
		}
		p.unlock()
	}
}
