// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"time"
)

// openGrace is how much longer than its bound a start that does not heed the
// bound may take: the opening of a file waits for the disk, and nothing else.
const openGrace = time.Second

// opening is the clock of a start, which tells a disk that hangs from one that has much to read.
// The goroutine that starts the node calls its methods.
type opening struct {
	until time.Time
	over  *time.Timer // for who waits for that goroutine
}

func newOpening(bound time.Duration) *opening {
	return &opening{until: time.Now().Add(bound), over: time.NewTimer(bound + openGrace)}
}

// bound is ctx with the time that is left.
func (o *opening) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, o.until)
}

// aside stops the clock during work that grows with the data, and may take so long.
func (o *opening) aside(takes time.Duration, work func() error) error {
	left := time.Until(o.until)
	o.over.Reset(left + openGrace + takes)
	err := work()
	if !o.over.Stop() { // the start was given up
		return err
	}
	o.until = time.Now().Add(left)
	o.over.Reset(left + openGrace)
	return err
}
