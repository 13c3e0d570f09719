// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// A Shared is a result that one goroutine computes and others wait for. Its Work takes the turns of whichever of their clients
// has the shortest queue, so no client inherits the backlog of another that happened to ask first.
type Shared struct {
	gate  *Gate // may be nil
	outer *Shared
	done  chan struct{} // closed by Finish

	// The gate's mutex guards these.
	client budget.Client
	ticket *ticket // of its Work, or nil
	needs  *Shared // the result that its goroutine computes or waits for meanwhile, or nil
}

// Share starts a shared result, and returns the context for its Work. The goroutine must call Finish.
func Share(ctx context.Context) (context.Context, *Shared) {
	caller := CallerOf(ctx)
	s := &Shared{gate: caller.Gate(), done: make(chan struct{})}
	if s.gate == nil {
		return ctx, s
	}
	s.outer, _ = caller.(*Shared)
	if s.outer == nil {
		s.client = caller.Client()
	} else {
		s.gate.mu.Lock()
		s.client, s.outer.needs = s.outer.client, s
		s.gate.mu.Unlock()
	}
	return WithCaller(ctx, s), s
}

// Gate implements Caller.
func (s *Shared) Gate() *Gate { return s.gate }

// Client implements Caller.
func (s *Shared) Client() budget.Client {
	s.gate.mu.Lock()
	defer s.gate.mu.Unlock()
	return s.client
}

// Finish releases the goroutines that wait.
func (s *Shared) Finish() {
	s.outer.need(nil)
	close(s.done)
}

// Wait waits for Finish, and offers the turns of the caller of ctx meanwhile. It fails if ctx is done first.
func (s *Shared) Wait(ctx context.Context) error {
	if caller := CallerOf(ctx); s.gate != nil && caller.Gate() == s.gate {
		waiter, _ := caller.(*Shared)
		waiter.need(s)
		defer waiter.need(nil)
		s.offer(caller.Client())
	}
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// need records what the goroutine of s, which may be nil, depends on.
func (s *Shared) need(other *Shared) {
	if s != nil {
		s.gate.mu.Lock()
		defer s.gate.mu.Unlock()
		s.needs = other
	}
}

// offer passes s and all that it depends on to a client, unless their own clients have queues that are as short.
func (s *Shared) offer(client budget.Client) {
	g := s.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	for ; s != nil; s = s.needs {
		if !g.mu.queue.shorter(client, s.client) {
			continue
		}
		s.client = client
		if t := s.ticket; t != nil && t.waiting != nil {
			g.mu.queue.remove(t)
			g.pushLocked(t)
		}
	}
}
