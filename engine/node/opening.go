// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"
)

const (
	// openGrace is how much longer than its bound a start that does not heed the
	// bound may take: the opening of a file waits for the disk, and nothing else.
	openGrace = time.Second
	// slowestRead is how many bytes of a partition are read in a second, at least, from a disk that
	// does not hang. Raft reads a snapshot twice, and shows no progress the first time.
	slowestRead = 10 << 20
)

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

// reading stops the clock while the files in dir are read, for as long as that may take.
func (o *opening) reading(dir string, read func() error) error {
	var size int64
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, _ error) error { // what cannot be seen is read's to tell
		if info != nil {
			size += info.Size()
		}
		return nil
	})
	left := time.Until(o.until)
	o.over.Reset(left + openGrace + time.Duration(size/slowestRead)*time.Second)
	err := read()
	if !o.over.Stop() { // the start was given up
		return err
	}
	o.until = time.Now().Add(left)
	o.over.Reset(left + openGrace)
	return err
}
