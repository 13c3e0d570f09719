// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const (
	// Compaction removes entries in pieces that take a few milliseconds each. The size doubles after a piece that was
	// faster than quickPiece, and halves after one that was slower than slowPiece.
	quickPiece = 3 * time.Millisecond
	slowPiece  = 6 * time.Millisecond
	minPiece   = 16
	maxPiece   = 1 << 20
	// compactRetry is the delay after a failed compaction, which keeps it from reopening the primary repeatedly.
	compactRetry = 10 * time.Second
)

// A compaction paces the removal of old entries from the primary. Only the applier uses it.
type compaction struct {
	piece   uint64    // the number of entries that the next call removes
	least   uint64    // the lower limit of piece
	retryAt time.Time // earliest retry after a failure
}

func newCompaction(piece uint64) compaction {
	return compaction{piece: piece, least: min(minPiece, piece)}
}

// adapt sizes the next piece after a call has removed some entries. A partial piece does not show that a larger one is quick.
func (c *compaction) adapt(removed uint64, took time.Duration) {
	switch {
	case took < quickPiece && removed == c.piece:
		c.piece = min(2*c.piece, maxPiece)
	case took > slowPiece:
		c.piece = max(c.piece/2, c.least)
	}
}

// compact removes one piece of the entries below to from the primary. It has no deadline, and runs only when no
// operation is waiting.
func (l *Log) compact(to uint64) {
	high := min(l.primary.first+l.compaction.piece-1, to-1, l.primary.last)
	start := l.begin(true)
	err := l.primary.store.DeleteRange(l.primary.first, high)
	took := l.clock.since(start)
	l.cfg.Metrics.PrimarySync(took)
	if err != nil {
		l.compaction.retryAt = start.Add(compactRetry)
		l.failed(fmt.Errorf("compacting: %w", err))
		if errors.Is(err, vfs.ErrCorrupt) || l.reopen(l.primary.last) { // reopening does not repair a file
			l.abandonCall() // no caller waits for the piece, which is retried later
		}
		return
	}
	l.compaction.adapt(high-l.primary.first+1, took)
	l.primary.compacted(high)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked(l.clock.now())
}
