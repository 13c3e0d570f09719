// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"time"
)

// The backlog of a long stall may be larger than the primary's disk. The applier therefore skips the appends that the
// caller has removed from the log meanwhile (rule 21), and copies the others only if they fit (rule 22).

// obsoleteLocked returns the appends at the head of the queue that are in the journal, but no longer in the log.
func (l *Log) obsoleteLocked() []*op {
	if !l.mu.mode.failedOver {
		return nil // the backlog of a hedge is not worth emptying the primary
	}
	tracker := &l.mu.tracker
	n := 0
	for _, o := range l.mu.queue.ops {
		if o.kind != opAppend || !tracker.journaled(o.seq) {
			break
		}
		compacted := o.seq > l.mu.reset && o.lastIndex() < l.mu.compactTo
		reset := o.seq < l.mu.reset && tracker.journaled(l.mu.reset)
		if !compacted && !reset {
			break
		}
		n++
	}
	return l.mu.queue.ops[:n:n]
}

// skip removes obsolete appends from the queue. It first empties the primary, whose entries are older still, so that the
// next append leaves no gap.
func (l *Log) skip(obsolete []*op) {
	start, ok := l.persist(0, func() error { return l.primary.apply(&op{kind: opReset}, nil) })
	if !ok {
		return
	}
	l.mu.Lock()
	l.mu.tracker.onSkipped(obsolete[len(obsolete)-1].seq)
	l.mu.Unlock()
	l.onApplied(obsolete, start)
}

// awaitsSnapshotLocked reports whether the head of the queue must stay in the journal, because the backlog does not fit.
func (l *Log) awaitsSnapshotLocked() bool {
	if !l.mu.mode.failedOver || len(l.mu.queue.ops) == 0 {
		return false
	}
	head := l.mu.queue.ops[0]
	return head.kind == opAppend && l.mu.tracker.journaled(head.seq) && l.mu.queue.bytes > l.cfg.Room()
}

// noRoomLocked returns the error for Fatal if writes have waited for MaxSync behind a backlog that does not fit. Raft
// cannot start a snapshot while a write waits, so only a restart helps: it frees some files of the journal.
func (l *Log) noRoomLocked(now time.Time) error {
	stalled := l.stalledLocked(now)
	if !l.mu.awaitsSnapshot || stalled <= l.mu.maxSync {
		return nil
	}
	return fmt.Errorf("%w: the side disk %s has accepted no write for %s, and its backlog of %d MB does not fit on the disk of %s. "+
		"The next start tries to replace the backlog with a snapshot. If that fails too, free up space on either disk",
		ErrFailing, l.side.Dir(), stalled.Round(time.Second), l.mu.queue.bytes>>20, l.cfg.Dir)
}
