// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import "context"

// freeBytes is how much JSON a read may process without queueing. Decoding it takes about half a millisecond.
const freeBytes = 32 << 10

// A gate is a semaphore that admits goroutines in the order of arrival. It is never closed.
type gate chan struct{}

// enter acquires a slot. If it has to wait, it increments waits, which may be nil.
func (g gate) enter(ctx context.Context, waits Counter) error {
	select {
	case g <- struct{}{}:
		return nil
	default:
	}
	count(waits)
	select {
	case g <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g gate) leave() { <-g }

// Work is one goroutine's computation for a read. Small computations run immediately, and large ones run one per core.
//
// Between Spend and Done, the goroutine must not call Get, start other Work, or wait for the network.
type Work struct {
	ctx     context.Context //nolint:containedctx // it does not outlive the request
	cache   *Cache
	spent   int
	entered bool
}

// Work starts a computation. The caller must call Done.
func (c *Cache) Work(ctx context.Context) *Work { return &Work{ctx: ctx, cache: c} }

// Spend announces the processing of more bytes of JSON, or an equivalent effort. It waits for a turn when the total becomes
// large. It fails only if the context is done.
func (w *Work) Spend(bytes int) error {
	if w.spent += bytes; w.entered || w.spent <= freeBytes || w.cache == nil {
		return w.ctx.Err()
	}
	err := w.cache.working.enter(w.ctx, w.cache.metrics.Waits)
	w.entered = err == nil
	return err
}

// Done ends the computation.
func (w *Work) Done() {
	if w.entered {
		w.entered = false
		w.cache.working.leave()
	}
}
