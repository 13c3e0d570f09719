// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
)

// watchSoon wakes the watcher, which then polls frequently while any operation is pending.
func (l *Log) watchSoon() {
	select {
	case l.watching <- struct{}{}:
	default:
	}
}

const (
	// The watcher polls every watchEvery while operations are pending. Otherwise it polls every watchIdle, which is
	// often enough to enforce MaxSync.
	watchEvery = 5 * time.Millisecond
	watchIdle  = alignedtick.Rest
)

// runWatcher handles the deadlines that must be enforced even if no caller is waiting. It hedges late operations, fails
// over when one is overdue, and wakes runStalls when the primary has stalled or failed for MaxSync.
func (l *Log) runWatcher() {
	t := time.NewTimer(watchIdle)
	defer t.Stop()
	for {
		select {
		case <-l.watching:
		case <-t.C:
		case <-l.stop:
			return
		}
		if l.watch(l.clock.now()) {
			t.Reset(watchEvery)
		} else {
			t.Reset(alignedtick.Until(watchIdle))
		}
	}
}

// watch checks the deadlines once. again reports whether the next check should follow soon.
func (l *Log) watch(now time.Time) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.mu.unacked {
		l.hedgeLocked(o, now)
	}
	if len(l.mu.unacked) > 0 && l.mu.tracker.open {
		// The primary has the operation, but the side disk is slow. A fence lets the primary acknowledge it.
		o := l.mu.unacked[0]
		if o.seq <= l.mu.tracker.applied && now.Sub(o.since) > o.hedge && !l.mu.wantsFence {
			l.mu.wantsFence = true
			l.wakeApplier()
		}
	}
	if len(l.mu.queue.ops) > 0 && l.mu.tracker.open {
		l.overdueLocked(l.mu.queue.ops[0], now)
	}
	if l.beyondMaxSyncLocked(now) == nil {
		l.mu.enduring = false
	} else {
		select {
		case l.overdue <- struct{}{}:
		default:
		}
	}
	return l.pendingLocked()
}

// pendingLocked reports whether an operation or an epoch is waiting for a disk.
func (l *Log) pendingLocked() bool {
	return len(l.mu.queue.ops) > 0 || len(l.mu.unacked) > 0 || (l.mu.tracker.open && !l.restsLocked())
}

// restsLocked reports whether an epoch of HedgeAtOnce, which stays open indefinitely, is idle because the fence has
// passed all its operations.
func (l *Log) restsLocked() bool {
	tracker := &l.mu.tracker
	return l.mu.hedge.concurrent() && !l.mu.mode.failedOver && !tracker.closing && tracker.fenced == tracker.last && l.mu.sideErr == nil
}

// idleLocked reports whether nothing is pending, and the primary has no chore either.
func (l *Log) idleLocked() bool { return !l.pendingLocked() && l.mu.call.since.IsZero() }
