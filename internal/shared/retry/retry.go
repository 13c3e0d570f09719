// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package retry provides exponential backoff and sleeps that a context cancels. Callers decide what to retry, and add
// jitter where they need it.
package retry

import (
	"context"
	"time"
)

// Sleep waits for d, or until ctx is done. It reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool { return SleepOrWake(ctx, d, nil) }

// SleepOrWake is like Sleep, but also returns when it receives from wake, which may be nil.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// A Backoff is a sequence of delays that starts at Min and doubles up to Max. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	failures int // calls of Next since the last Reset
}

// Delay returns the delay after the n-th consecutive failure, counting from 1. It does not advance the sequence.
func (b Backoff) Delay(n int) time.Duration {
	d := b.Min
	for ; n > 1 && 0 < d && d < b.Max; n-- {
		d *= 2
	}
	return min(d, b.Max)
}

// Next returns the next delay, and advances the sequence.
func (b *Backoff) Next() time.Duration {
	b.failures++
	return b.Delay(b.failures)
}

// Wait sleeps for the next delay. It reports whether ctx is still active.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset restarts the sequence at Min.
func (b *Backoff) Reset() { b.failures = 0 }
