// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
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
	watchIdle  = 250 * time.Millisecond
)

// runWatcher handles the deadlines that must be enforced even if no caller is waiting. It hedges late operations, fails
// over when one is overdue, and calls Fatal when the primary has stalled or failed for MaxSync.
func (l *Log) runWatcher() {
	t := time.NewTimer(watchIdle)
	defer t.Stop()
	for {
		select {
		case <-l.watching:
		case <-t.C:
		case <-l.broken:
			l.fatal.call(l.primary.corruption)
			return
		case <-l.stop:
			return
		}
		again, err := l.watch(l.clock.now())
		if err != nil {
			l.fatal.call(err)
			return
		}
		if again {
			t.Reset(watchEvery)
		} else {
			t.Reset(watchIdle)
		}
	}
}

// watch checks the deadlines once. again reports whether the next check should follow soon. An error is fatal.
func (l *Log) watch(now time.Time) (again bool, err error) {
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
	if err := l.noRoomLocked(now); err != nil {
		return false, err
	}
	switch err := l.beyondMaxSyncLocked(now); {
	case err == nil:
		l.mu.outlasting = false
	case !l.mayOutlastLocked(now):
		return false, err
	default:
		select {
		case l.overdue <- struct{}{}:
		default:
		}
	}
	return l.pendingLocked(), nil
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

// outlastEvery is how often Config.Outlast is called during a stall.
const outlastEvery = time.Second

// beyondMaxSyncLocked returns the error for Fatal if the primary has stalled or failed for longer than MaxSync.
func (l *Log) beyondMaxSyncLocked(now time.Time) error {
	c := &l.mu.call
	if permanent(c.err) && !c.chore { // it will still fail at MaxSync; a compaction is abandoned instead
		return c.err
	}
	busy := c.age(now)
	if busy <= l.mu.maxSync {
		return nil
	}
	what := "write to " + l.cfg.Dir
	if c.readsJournal {
		what = "read of the journal on " + l.side.Dir()
	}
	if c.err != nil {
		return fmt.Errorf("%w: every %s has been failing for %s, longer than storage.max_sync_duration (%s): %w",
			ErrFailing, what, busy.Round(time.Second), l.mu.maxSync, c.err)
	}
	return fmt.Errorf("%w: a %s has been stalled for %s, longer than storage.max_sync_duration (%s)",
		ErrHung, what, busy.Round(time.Second), l.mu.maxSync)
}

// mayOutlastLocked reports whether the side disk can keep the log running. A short stall of the side disk does not
// justify an exit.
func (l *Log) mayOutlastLocked(now time.Time) bool {
	return l.cfg.Outlast != nil && l.side != nil && l.mu.side.armed && !l.offLocked() && l.mu.sideErr == nil &&
		max(l.stalledLocked(now), l.side.Overdue()) <= l.mu.maxSync
}

// runOutlast consults Config.Outlast, which may block, while the watcher continues. It returns when the log is stopped.
func (l *Log) runOutlast() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l.owned.Go(func() {
		<-l.stop
		cancel()
	})
	for {
		select {
		case <-l.overdue:
		case <-ctx.Done():
			return
		}
		if err := l.consult(ctx); err != nil {
			l.fatal.call(err)
			return
		}
		if !retry.Sleep(ctx, outlastEvery) {
			return
		}
	}
}

// consult returns the error for Fatal if the log must not continue.
func (l *Log) consult(ctx context.Context) error {
	l.mu.Lock()
	err := l.beyondMaxSyncLocked(l.clock.now())
	l.mu.Unlock()
	if err == nil {
		return nil
	}
	outlast := l.cfg.Outlast(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch err := l.beyondMaxSyncLocked(l.clock.now()); {
	case err == nil, ctx.Err() != nil: // the primary has responded meanwhile, or the log is closed
	case !outlast:
		return err
	case !l.mu.outlasting:
		l.mu.outlasting = true
		l.cfg.Logger.Warn("continuing on the side disk beyond storage.max_sync_duration", "side", l.side.Dir(), "error", err)
	}
	return nil
}

// A fatalCall calls Config.Fatal at most once.
type fatalCall struct {
	fn    func(error)
	once  sync.Once
	begun atomic.Bool
}

// call returns when the first call of Fatal has returned.
func (f *fatalCall) call(err error) {
	f.begun.Store(true)
	f.once.Do(func() { f.fn(err) })
}

// called reports whether the log has given up. Fatal may still be running.
func (f *fatalCall) called() bool { return f.begun.Load() }
