// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
)

// Grace is how long a start may exceed its deadline before it is abandoned. Opening a file waits for the disk and cannot be
// canceled.
const Grace = time.Second

// deadlineTick is how often a Deadline checks that the process runs. A pause counts for at most two ticks.
const deadlineTick = 100 * time.Millisecond

// A Deadline limits the start of a node, and distinguishes a hung disk from one with much to read. It counts only time in
// which the process ran. Its timer runs until it has expired, or until Stop.
type Deadline struct {
	bound   time.Duration
	expired chan time.Time // sent by tick, once; depth 1

	mu struct {
		sync.Mutex
		left    time.Duration // as of counted; negative during the grace period
		counted time.Time
		timer   *time.Timer
		cancels []context.CancelCauseFunc // called when no time is left
	}
}

// NewDeadline starts the clock.
func NewDeadline(bound time.Duration) *Deadline {
	o := &Deadline{bound: bound, expired: make(chan time.Time, 1)}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.left, o.mu.counted, o.mu.timer = bound, time.Now(), time.AfterFunc(min(bound, deadlineTick), o.tick)
	return o
}

// leftLocked brings the remaining time up to date.
func (o *Deadline) leftLocked() time.Duration {
	now := time.Now()
	o.mu.left -= min(now.Sub(o.mu.counted), 2*deadlineTick)
	o.mu.counted = now
	return o.mu.left
}

func (o *Deadline) tick() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.timer == nil {
		return
	}
	next := o.leftLocked()
	if next <= 0 {
		for _, cancel := range o.mu.cancels {
			cancel(context.DeadlineExceeded)
		}
		o.mu.cancels, next = nil, next+Grace
	}
	if next <= 0 {
		o.mu.timer = nil
		o.expired <- time.Now()
		return
	}
	o.mu.timer.Reset(min(next, deadlineTick))
}

// Stop ends the clock of work that has finished. It then no longer wakes the process, and does not expire.
func (o *Deadline) Stop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.timer != nil {
		o.mu.timer.Stop()
		o.mu.timer = nil
	}
}

// Expired receives a value when the start has exceeded its time and the grace period.
func (o *Deadline) Expired() <-chan time.Time { return o.expired }

// Err returns an error if ctx is done or no time is left.
func (o *Deadline) Err(ctx context.Context) error {
	bound, cancel := o.Context(ctx)
	defer cancel()
	return bound.Err()
}

// Context returns ctx, limited to the remaining time.
func (o *Deadline) Context(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.leftLocked() <= 0 {
		cancel(context.DeadlineExceeded)
	} else {
		o.mu.cancels = append(o.mu.cancels, cancel)
	}
	return boundContext{ctx}, func() { cancel(nil) }
}

// A boundContext reports the end of a Deadline as a timeout rather than a cancellation.
type boundContext struct{ context.Context }

func (c boundContext) Err() error {
	if errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}

// Progress restarts the clock, because a disk has completed a part of a long task.
func (o *Deadline) Progress() {
	o.change(func(left time.Duration) time.Duration { return max(left, o.bound) })
}

// Extend pauses the clock during work whose duration grows with the data, for at most timeout.
func (o *Deadline) Extend(timeout time.Duration, work func() error) error {
	var before time.Duration
	o.change(func(left time.Duration) time.Duration {
		before = left
		return left + timeout
	})
	defer o.change(func(time.Duration) time.Duration { return before })
	return work()
}

// Watch pauses the clock during work that may take any time, provided that it reports progress. The work's context
// expires after timeout without progress. If the work still does not return, the clock continues.
func (o *Deadline) Watch(ctx context.Context, timeout time.Duration, work func(context.Context, logstore.Watchdog) error) error {
	w := watch{start: o, idle: NewDeadline(timeout)}
	defer w.idle.Stop()
	o.change(func(left time.Duration) time.Duration {
		w.extended = left + timeout
		return left
	})
	ctx, cancel := w.idle.Context(ctx)
	defer cancel()
	return o.Extend(timeout, func() error { return work(ctx, w) })
}

// A watch is the watchdog of one call of Watch.
type watch struct {
	start, idle *Deadline
	extended    time.Duration // the time that start had left when the work began, including the extension
}

// Progress restarts both clocks.
func (w watch) Progress() {
	w.idle.Progress()
	w.start.change(func(left time.Duration) time.Duration { return max(left, w.extended) })
}

// change sets the remaining time, unless the start has finished or was abandoned.
func (o *Deadline) change(to func(left time.Duration) time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.timer != nil {
		o.mu.left = to(o.leftLocked())
	}
}
