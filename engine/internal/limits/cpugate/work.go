// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"context"
	"time"
)

// Effort is announced in bytes: that of decoding so much JSON, which is about 15 ns each. It only decides whether work is small,
// and when to look at the clock. Clients are charged the time that passes.
const (
	// freeEffort is what a computation may do without a turn, which takes less than a slice.
	freeEffort = 32 << 10
	// clockEffort is the effort between two readings of the clock.
	clockEffort = 2 << 10
)

// Work is one goroutine's computation. A small one runs immediately, and a large one takes turns.
//
// Between Spend and Done, the goroutine must not begin other Work, or wait for the network, a shared result, or a lock whose
// holder may call Spend.
type Work struct {
	ctx     context.Context // it does not outlive the request
	kind    Kind
	urgency urgency

	spent, checked int
	gate           *Gate
	ticket         *ticket   // nil without a turn
	until          time.Time // the end of the slice
}

// Begin starts a computation for the caller of ctx. The goroutine must call Done.
func Begin(ctx context.Context) *Work { return &Work{ctx: ctx, urgency: fresh} }

// Continue is Begin for work on a result that already occupies memory. It overtakes the host's work that has not started.
func Continue(ctx context.Context) *Work { return &Work{ctx: ctx, urgency: continued} }

// Spend announces more effort, before the goroutine makes it. It waits for a turn once the total is large, and again whenever
// a slice has passed, so long work must call it often. It fails only if the context is done.
func (w *Work) Spend(effort int) error {
	w.spent += effort
	if w.spent <= freeEffort {
		return w.ctx.Err()
	}
	if w.ticket != nil {
		if w.spent-w.checked < clockEffort {
			return nil
		}
		w.checked = w.spent
		if time.Now().Before(w.until) {
			return nil
		}
	}
	return w.nextTurn()
}

func (w *Work) nextTurn() error {
	if w.ticket == nil {
		caller := CallerOf(w.ctx)
		w.gate = caller.Gate()
		if w.gate == nil {
			w.spent = 0
			return w.ctx.Err()
		}
		w.ticket = newTicket(w.kind, w.urgency, caller.Client())
		w.ticket.shared, _ = caller.(*Shared)
	}
	if err := w.gate.turn(w.ctx, w.ticket); err != nil {
		w.ticket = nil
		return err
	}
	w.until = time.Now().Add(slice)
	return nil
}

// Done ends the turn. If the goroutine calls Spend again, it waits for another.
func (w *Work) Done() {
	if w.ticket != nil {
		w.gate.leave(w.ticket)
		w.ticket = nil
	}
}

// Decode calls decode, which processes a request's body of size bytes in one step. That is a kind of its own, so a write
// does not wait behind its client's reads.
func Decode(ctx context.Context, size int, decode func() error) error {
	if size <= freeEffort {
		return decode()
	}
	w := Work{ctx: ctx, kind: decoding, urgency: fresh}
	defer w.Done()
	if err := w.Spend(size); err != nil {
		return err
	}
	return decode()
}

// Crowded reports whether a computation of some effort would have to wait behind others. It lets a caller omit optional work.
func Crowded(ctx context.Context, effort int) bool {
	g := CallerOf(ctx).Gate()
	if g == nil || effort <= freeEffort {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return (g.mu.running == g.width || g.mu.resting) && len(g.mu.queue.root.ready) > 0
}
