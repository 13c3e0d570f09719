// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import (
	"context"
	"sync"
	"time"
)

// maxRoundWait limits how long a round waits for the one before it, which may be waiting for an election.
const maxRoundWait = 20 * time.Millisecond

// Rounds lets concurrent callers share a call, such as a request for the leader's index. A caller only receives the result
// of a call that started after it arrived, so sharing does not weaken consistency. The zero value is ready for use.
type Rounds[T any] struct {
	mu struct {
		sync.Mutex
		last    *round[T] // the newest round, unless it has ended
		pending bool      // its call has not started
	}
}

// A round is run by its first caller, which sets the other fields and then closes done.
type round[T any] struct {
	done     chan struct{}
	finished bool // false if that caller was canceled or has panicked
	value    T
	err      error
}

// Do returns the result of call, or of an equivalent call by another caller. call must return when ctx is done. One of the
// waiting callers then runs its own call instead.
func (r *Rounds[T]) Do(ctx context.Context, call func() (T, error)) (T, error) {
	for {
		r.mu.Lock()
		last := r.mu.last
		if !r.mu.pending {
			own := &round[T]{done: make(chan struct{})}
			r.mu.last, r.mu.pending = own, last != nil
			r.mu.Unlock()
			return r.run(ctx, own, last, call)
		}
		r.mu.Unlock()
		select {
		case <-ctx.Done():
			var zero T
			return zero, ctx.Err()
		case <-last.done:
		}
		if last.finished {
			return last.value, last.err
		}
	}
}

func (r *Rounds[T]) run(ctx context.Context, own, before *round[T], call func() (T, error)) (T, error) {
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.mu.last == own {
			r.mu.last = nil
		}
		close(own.done)
	}()
	if before != nil {
		select {
		case <-before.done:
		case <-time.After(maxRoundWait):
		}
		r.mu.Lock()
		r.mu.pending = false
		r.mu.Unlock()
	}
	own.value, own.err = call()
	own.finished = own.err == nil || ctx.Err() == nil
	return own.value, own.err
}
