// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// verifier confirms leadership for consistent reads: one question to the
// followers for all reads that wait.
type verifier struct {
	p *partition

	mu struct {
		sync.Mutex
		waiting []verifiedRead
		running bool
	}
}

type verifiedRead struct {
	q    kv.Query
	view *leaderView // the leadership to confirm
	to   forward.Sink
}

// submit answers the read once a majority has confirmed the leader, after now.
func (v *verifier) submit(r verifiedRead) {
	v.mu.Lock()
	if len(v.mu.waiting) >= contract.MaxOutstanding {
		v.mu.Unlock()
		r.to.Send(&forward.Reply{Outcome: forward.Busy})
		return
	}
	v.mu.waiting = append(v.mu.waiting, r)
	start := !v.mu.running
	v.mu.running = true
	v.mu.Unlock()
	if start && !v.p.spawn(v.run) {
		v.drain()
	}
}

// run works until nobody waits. One at a time.
func (v *verifier) run() {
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
		view := v.p.view.Load()
		confirmed := view.self && view.ready && v.p.trans.Confirm(view.term) == nil
		for _, r := range reads {
			if !confirmed || r.view.term != view.term {
				r.to.Send(&forward.Reply{Outcome: forward.NotLeader})
				continue
			}
			r.to.Send(v.p.read(r.q))
		}
	}
}

func (v *verifier) drain() {
	v.mu.Lock()
	reads := v.mu.waiting
	v.mu.waiting, v.mu.running = nil, false
	v.mu.Unlock()
	for _, r := range reads {
		r.to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}
