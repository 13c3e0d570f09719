// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"fmt"
	"time"
)

// outlastEvery is how often Config.Outlast is called during a stall.
const outlastEvery = time.Second

// beyondMaxSyncLocked returns the error for Fatal if the primary has stalled or failed for longer than MaxSync.
func (l *Log) beyondMaxSyncLocked(now time.Time) error {
	c := &l.mu.call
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

// mayOutlastLocked reports whether the side disk can keep the log running. A short stall of it is no reason to exit.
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
			l.fatal(err)
			return
		}
		select {
		case <-time.After(outlastEvery):
		case <-ctx.Done():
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
