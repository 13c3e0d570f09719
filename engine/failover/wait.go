// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"slices"
	"time"
)

// timer returns a stopped timer from the pool, so that a wait on a healthy primary does not allocate.
func (l *Log) timer() *time.Timer {
	if t, ok := l.timers.Get().(*time.Timer); ok {
		return t
	}
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

// wait blocks until o is acknowledged, and hedges it if it is late. If undo is not 0 and both disks of a leader are
// stalled, it truncates the log from that index and returns ErrStalled.
func (l *Log) wait(o *op, undo uint64) error {
	t := l.timer()
	defer func() { t.Stop(); l.timers.Put(t) }()
	for next := o.hedge; ; {
		t.Reset(next - l.clock.since(o.since))
		select {
		case err := <-o.done:
			l.cfg.Metrics.WriteAndSync(l.clock.since(o.since))
			return err
		case <-t.C:
		}
		stalled := false
		if next, stalled = l.late(o); stalled && undo != 0 && l.cfg.Leader() && l.takeBack(o, undo) {
			return ErrStalled
		}
	}
}

// stalledAfter returns how long a leader waits for either disk before it abandons an append.
func stalledAfter(threshold time.Duration, size int) time.Duration {
	return 3*threshold + perByte(size)
}

// late hedges an operation that the primary has not completed in time. The operation and all earlier ones are also
// written to the side disk, and the first durable copy acknowledges it. late returns the age at which to check the
// operation again, and whether both disks are stalled. The watcher monitors it in between.
func (l *Log) late(o *op) (next time.Duration, stalled bool) {
	select {
	case l.watching <- struct{}{}:
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.now()
	l.hedgeLocked(o, now)
	waited, limit := now.Sub(o.since), stalledAfter(l.thresholdLocked(), o.size)
	if waited < limit {
		return limit, false
	}
	return waited + l.mu.threshold, l.side != nil && !l.offLocked() && !l.canFailOverLocked()
}

// hedgeLocked opens an epoch, or cancels its closing, if o is late and the side disk is usable.
func (l *Log) hedgeLocked(o *op, now time.Time) {
	led := &l.mu.led
	if led.open && !led.closing || led.ackable(o.seq) || !l.lateLocked(o, now) || !l.canFailOverLocked() {
		return
	}
	l.mu.hedging = l.mu.hedging || !led.open
	led.openEpoch()
	l.issueLocked()
}

// lateLocked reports whether an unacknowledged operation has waited longer than a healthy primary needs.
func (l *Log) lateLocked(o *op, now time.Time) bool {
	waited := now.Sub(o.since)
	busy := l.mu.call.attempt.age(now)
	switch {
	case l.mu.hedge.concurrent():
		return true
	case l.mu.led.open && l.mu.led.closing && l.backloggedLocked(o):
		// The side disk is back before the primary has caught up, so the fence is many calls away.
		return true
	case waited < o.hedge:
		return false
	case l.mu.call.chore && busy > 0:
		// Compaction is slow even on a healthy disk, so it gets a longer allowance.
		return busy >= l.thresholdLocked()/2
	case l.mu.choreEnd.After(o.since):
		return now.Sub(l.mu.choreEnd) >= o.hedge
	case l.mu.led.open && l.mu.led.closing:
		// The operation waits for four calls: the one in flight, both slots of the fence, and its own.
		return busy >= o.hedge || waited >= 4*o.hedge
	case !l.mu.led.open && l.mu.fenced.After(o.since):
		// The last of those calls. Hedging it would open the next epoch, and so on.
		return now.Sub(l.mu.fenced) >= o.hedge || waited >= 4*o.hedge
	}
	return true
}

// backloggedLocked reports whether the primary lacks an operation that was already overdue when o was submitted.
func (l *Log) backloggedLocked(o *op) bool {
	return len(l.mu.queue) > 0 && o.since.Sub(l.mu.queue[0].since) > l.thresholdLocked()
}

// takeBack undoes an append that neither disk has completed. It submits a truncation, because the stalled call may
// still take effect. It returns false if o has been acknowledged in the meantime.
func (l *Log) takeBack(o *op, index uint64) bool {
	undo := newOp(opTruncate)
	undo.index = index
	l.mu.Lock()
	defer l.mu.Unlock()
	at := slices.Index(l.mu.unacked, o)
	if at < 0 || l.submitLocked(undo, false) != nil {
		return false
	}
	l.mu.unacked = slices.Delete(l.mu.unacked, at, at+1)
	return true
}

// Stalled returns the age of the oldest operation that is not durable on any disk or cannot be acknowledged yet, or 0
// if there is no such operation. It is a few milliseconds while one disk is healthy, and grows while both are stalled,
// even after the caller has received ErrStalled. It never waits for a disk.
func (l *Log) Stalled() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stalledLocked(l.clock.now())
}

func (l *Log) stalledLocked(now time.Time) time.Duration {
	var oldest time.Duration
	if len(l.mu.unacked) > 0 {
		oldest = now.Sub(l.mu.unacked[0].since)
	}
	if n := len(l.mu.queue); n > 0 {
		at := 0
		if led := &l.mu.led; led.open && led.durable >= l.mu.queue[0].seq {
			at = l.positionLocked(led.durable + 1)
		}
		if at < n {
			oldest = max(oldest, now.Sub(l.mu.queue[at].since))
		}
	}
	return oldest
}
