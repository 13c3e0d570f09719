// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"time"
)

// Grace is how much longer than its bound a start that does not heed the
// bound may take: the opening of a file waits for the disk, and nothing else.
const Grace = time.Second

// Deadline is the clock of a start, which tells a disk that hangs from one that has much to read.
// The goroutine that starts the node calls its methods.
type Deadline struct {
	until time.Time
	over  *time.Timer // for who waits for that goroutine
}

// NewDeadline starts the clock.
func NewDeadline(bound time.Duration) *Deadline {
	return &Deadline{until: time.Now().Add(bound), over: time.NewTimer(bound + Grace)}
}

// Expired receives a value when the start has exceeded its time and the grace period.
func (o *Deadline) Expired() <-chan time.Time { return o.over.C }

func (o *Deadline) expired() bool { return !time.Now().Before(o.until) }

// Context is ctx with the time that is left.
func (o *Deadline) Context(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, o.until)
}

// Extend stops the clock during work that grows with the data, and may take so long.
func (o *Deadline) Extend(takes time.Duration, work func() error) error {
	left := time.Until(o.until)
	o.over.Reset(left + Grace + takes)
	err := work()
	if !o.over.Stop() { // the start was given up
		return err
	}
	o.until = time.Now().Add(left)
	o.over.Reset(left + Grace)
	return err
}
