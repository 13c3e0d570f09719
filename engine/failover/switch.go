// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"time"
)

// offLocked reports whether failover is turned off by its limits.
func (l *Log) offLocked() bool { return l.mu.threshold > l.mu.maxSync }

// canFailOverLocked reports whether the side may be written: it is recorded on
// the primary, failover is not turned off, and the side does not hang itself.
func (l *Log) canFailOverLocked() bool {
	return l.side != nil && l.mu.side.armed && !l.offLocked() && !l.sideDownLocked()
}

// sideDownLocked reports whether the open epoch's journal is of no use: it
// failed, or the side has been hanging for longer than the threshold.
func (l *Log) sideDownLocked() bool {
	return l.mu.sideErr != nil || l.overBudgetLocked() || l.side.hangs(l.sideLimitLocked())
}

// failbackLocked ends the epoch when its time has come. The applier calls it
// after each call on the primary; start is when that began, and size how many bytes it wrote.
func (l *Log) failbackLocked(now, start time.Time, size int) {
	led := &l.mu.led
	if !led.open {
		l.epochEndedLocked(now)
		return
	}
	// Drained: at most what arrived during the last call is left. With a side
	// that is of no use there is nothing to stay for: operations whose records
	// never became durable wait for the fence.
	drained := len(l.mu.queue) == 0 || !l.mu.queue[0].since.Before(start)
	switch {
	case l.offLocked():
		l.mu.mode.why = "failover was disabled"
	case l.sideDownLocked():
		l.mu.mode.why = "the side disk no longer accepts writes"
	case !drained:
		return
	case l.mu.mode.failedOver && l.mu.mode.healthyFor(now, l.holdLocked(now)):
		l.mu.mode.why = "the primary has been healthy for " + l.holdLocked(now).Round(time.Millisecond).String()
	case !l.mu.mode.failedOver && !l.mu.hedge.atOnce() && now.Sub(start) <= l.hedgeAfterLocked(now, size):
		// A hedge ends with a call that was not late. Otherwise the next one would wait for the fence, and be hedged too.
	default:
		return
	}
	led.startClosing()
	if !led.open {
		l.epochEndedLocked(now)
	}
}

// restsLocked reports whether an epoch that goes on without end has nothing to do: the fence
// has passed all of it.
func (l *Log) restsLocked() bool {
	led := &l.mu.led
	return l.mu.hedge.atOnce() && !l.mu.mode.failedOver && !led.closing && led.fenced == led.last && l.mu.sideErr == nil
}

// epochEndedLocked notes that nothing on the side is needed any more.
func (l *Log) epochEndedLocked(now time.Time) {
	l.mu.wantsFence, l.mu.extents = false, extentCache{}
	if l.mu.hedging {
		l.mu.hedging = false
		l.mu.mode.hedges++
	}
	if l.mu.sideErr != nil {
		l.sideBrokenLocked(l.mu.sideErr)
		l.mu.sideErr = nil
	}
	if l.mu.mode.failedOver {
		l.mu.mode.failBack(now)
		l.mu.switched = time.Now()
		l.cfg.Logger.Info("failing back: writes go to the primary", "dir", l.cfg.Dir)
	}
}

// SetLimits changes Threshold and MaxSync of a running log; what is not
// positive stays as it is. A threshold above maxSync turns failover off: no
// operation is written to the side any more, and an open epoch ends when the
// primary has caught up; a threshold of maxSync or less turns it on again, for operations
// that wait already too. MaxSync holds either way.
func (l *Log) SetLimits(threshold, maxSync time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if threshold > 0 {
		l.mu.threshold = threshold
	}
	if maxSync > 0 {
		l.mu.maxSync = maxSync
	}
	l.mu.hedge.base = 0
	if l.offLocked() {
		l.mu.mode.why = "failover was disabled"
		if l.mu.led.startClosing(); !l.mu.led.open {
			l.epochEndedLocked(l.clock.now())
		}
	}
	l.poke()
	l.watchSoon()
}

// SetHedge changes Hedge of a running log.
func (l *Log) SetHedge(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.hedge.fixed == d {
		return
	}
	l.mu.hedge.fixed, l.mu.hedge.base = d, 0
	l.mu.led.either = d != HedgeAuto
	l.poke()
}

// watchSoon has the watcher look often while something is late.
func (l *Log) watchSoon() {
	select {
	case l.watching <- struct{}{}:
	default:
	}
}

const (
	// watchEvery is how often the watcher looks while something is late, and
	// watchIdle while nothing is known to be: often enough for MaxSync.
	watchEvery = 5 * time.Millisecond
	watchIdle  = 250 * time.Millisecond
)

// runWatcher makes it a failover when the primary is overdue, whoever waits for
// it or no longer does, hedges what could not be hedged at its time, and calls
// Fatal when the primary has been hanging or failing for MaxSync.
func (l *Log) runWatcher() {
	t := time.NewTimer(watchIdle)
	defer t.Stop()
	for {
		select {
		case <-l.watching:
		case <-t.C:
		case <-l.broken:
			l.fatal(l.corruption)
			return
		case <-l.stop:
			return
		}
		again, err := l.watch(l.clock.now())
		if err != nil {
			l.fatal(err)
			return
		}
		if again {
			t.Reset(watchEvery)
		} else {
			t.Reset(watchIdle)
		}
	}
}

// fatal says that the process has to end.
func (l *Log) fatal(err error) { l.ended.Do(func() { l.cfg.Fatal(err) }) }

// watch looks once. again is whether to look again soon.
func (l *Log) watch(now time.Time) (again bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.mu.unacked {
		l.hedgeLocked(o, now)
	}
	if len(l.mu.unacked) > 0 && l.mu.led.open {
		// On the primary already, and the side does not answer: a fence answers it.
		o := l.mu.unacked[0]
		if o.seq <= l.mu.led.applied && now.Sub(o.since) > o.hedge && !l.mu.wantsFence {
			l.mu.wantsFence = true
			l.poke()
		}
	}
	if len(l.mu.queue) > 0 && l.mu.led.open {
		l.overdueLocked(l.mu.queue[0], now)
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
	return len(l.mu.queue) > 0 || len(l.mu.unacked) > 0 || l.mu.led.open && !l.restsLocked(), nil
}

// overdueLocked makes it a failover when the head of the queue has been waiting
// for longer than the threshold.
func (l *Log) overdueLocked(head *op, now time.Time) {
	waited := now.Sub(head.since)
	if waited <= l.thresholdLocked() {
		return
	}
	reason := fmt.Sprintf("the primary has not completed an operation for %s", waited.Round(time.Millisecond))
	if err := l.mu.call.err; err != nil {
		reason = fmt.Sprintf("the primary has been failing for %s: %v", waited.Round(time.Millisecond), err)
	}
	if l.mu.mode.failOver(now, reason) {
		l.mu.hedging, l.mu.switched = false, time.Now()
		l.cfg.Logger.Warn("failing over: writes go to the side disk", "dir", l.cfg.Dir, "side", l.side.Dir(), "reason", reason)
	}
}
