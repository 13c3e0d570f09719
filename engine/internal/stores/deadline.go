// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"time"
)

// Grace is how long a start may exceed its deadline before it is abandoned. Opening a file waits for the disk and cannot be
// canceled.
const Grace = time.Second

// A Deadline limits the start of a node, and distinguishes a hung disk from one with much to read. Except for Expired, its
// methods are for the goroutine that starts the node.
type Deadline struct {
	until time.Time
	timer *time.Timer // for Expired
}

// NewDeadline starts the clock.
func NewDeadline(bound time.Duration) *Deadline {
	return &Deadline{until: time.Now().Add(bound), timer: time.NewTimer(bound + Grace)}
}

// Expired receives a value when the start has exceeded its time and the grace period.
func (o *Deadline) Expired() <-chan time.Time { return o.timer.C }

// Err returns an error if ctx is done or no time is left.
func (o *Deadline) Err(ctx context.Context) error {
	bound, cancel := o.Context(ctx)
	defer cancel()
	return bound.Err()
}

// Context returns ctx, limited to the remaining time.
func (o *Deadline) Context(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, o.until)
}

// Extend pauses the clock during work whose duration grows with the data, for at most timeout.
func (o *Deadline) Extend(timeout time.Duration, work func() error) error {
	left := time.Until(o.until)
	o.timer.Reset(left + Grace + timeout)
	err := work()
	if !o.timer.Stop() { // the start was abandoned
		return err
	}
	o.until = time.Now().Add(left)
	o.timer.Reset(left + Grace)
	return err
}
