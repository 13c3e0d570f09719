// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// confirmer confirms leadership for consistent reads, with one round trip to the followers for all waiting reads.
type confirmer struct {
	r *Replica

	mu struct {
		sync.Mutex
		waiting []pendingRead
		running bool
	}
}

type pendingRead struct {
	q          kv.Query
	leaderInfo *LeaderInfo // the leadership to confirm
	to         forward.Sink
}

// Confirm implements feature.Leader, with a read of the empty key.
func (l *leadership) Confirm(ctx context.Context) error {
	c := l.r.calls.Read(&kv.Query{Kind: kv.QueryGet}, contract.Default, l.r.opts.RetryWindow)
	c.Serve(l.r)
	select {
	case <-c.Done:
	case <-ctx.Done():
		return l.r.cancelAttempt(c, new(attempt), ctx.Err())
	}
	defer c.Release()
	if c.Reply.Outcome != forward.OK || !l.current() {
		return contract.ErrNotLeader
	}
	return nil
}

// submit serves the read once a majority has confirmed the leader in a round that starts after this call.
func (v *confirmer) submit(read pendingRead) {
	v.mu.Lock()
	if len(v.mu.waiting) >= contract.MaxOutstanding {
		v.mu.Unlock()
		read.to.Send(&forward.Reply{Outcome: forward.Busy})
		return
	}
	v.mu.waiting = append(v.mu.waiting, read)
	start := !v.mu.running
	v.mu.running = true
	v.mu.Unlock()
	if start && !v.r.Spawn(v.run) {
		v.drain()
	}
}

// run confirms batches until no read is waiting. At most one instance runs.
func (v *confirmer) run() {
	for {
		v.mu.Lock()
		reads := v.mu.waiting
		v.mu.waiting = nil
		if len(reads) == 0 {
			v.mu.running = false
			v.mu.Unlock()
			return
		}
		v.mu.Unlock()
		leaderInfo := v.r.leaderInfo.Load()
		confirmed := leaderInfo.Self && leaderInfo.Ready && v.r.trans.Confirm(leaderInfo.Term) == nil
		for _, read := range reads {
			if !confirmed || read.leaderInfo.Term != leaderInfo.Term {
				read.to.Send(&forward.Reply{Outcome: forward.NotLeader})
				continue
			}
			v.r.respond(read.q, read.to)
		}
	}
}

func (v *confirmer) drain() {
	v.mu.Lock()
	reads := v.mu.waiting
	v.mu.waiting, v.mu.running = nil, false
	v.mu.Unlock()
	for _, read := range reads {
		read.to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}
