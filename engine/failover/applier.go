// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import "time"

// The applier is the only goroutine that writes to the primary. It executes operations in order, and merges consecutive
// appends. No call overtakes a stalled one, so a write that completes late keeps its position (rule 10). Chores run
// when the queue is empty: compaction, and writing the record of armed side disks.

const (
	// probeEvery is the interval of fence writes while an epoch is open. They measure the health of an idle primary,
	// and release journal files for reuse on a busy one.
	probeEvery = 100 * time.Millisecond
	// reopenAfter is the initial delay after an error of the primary. It doubles up to reopenAfterMax.
	reopenAfter    = 100 * time.Millisecond
	reopenAfterMax = 5 * time.Second
)

// A call is the primary's current work, from the first attempt until one succeeds.
type call struct {
	since        time.Time // start of the first attempt; zero while the primary is idle
	attempt      inFlight  // the attempt in progress; zero between attempts
	chore        bool
	readsJournal bool  // the applier waits for spilled entries
	err          error // error of the latest attempt
}

func (c call) age(now time.Time) time.Duration { return inFlight{since: c.since}.age(now) }

func (l *Log) runApplier() {
	defer close(l.drained)
	probe := time.NewTimer(probeEvery)
	probe.Stop()
	defer probe.Stop()
	for {
		select {
		case <-l.stop:
			return
		case <-l.broken:
			return
		case done := <-l.rewrites:
			done <- l.rewriteMetadata()
			continue // the log may be broken as well
		default:
		}
		switch l.step() {
		case worked:
			continue
		case finished:
			return
		case idle:
			if again := l.choreIn(l.clock.now()); again > 0 {
				probe.Reset(again)
			} else {
				probe.Stop()
			}
		case idleInEpoch:
			probe.Reset(probeEvery)
		}
		select {
		case <-l.wake:
		case <-probe.C:
			l.writeFence()
		case <-l.stop:
			return
		}
	}
}

// choreIn returns the time until a failed chore is retried, or 0 if no retry is scheduled.
func (l *Log) choreIn(now time.Time) time.Duration {
	var next time.Duration
	for _, at := range []time.Time{l.compaction.retryAt, l.armAfter} {
		if in := at.Sub(now); in > 0 && (next == 0 || in < next) {
			next = in
		}
	}
	return next
}

type stepResult int

const (
	idle stepResult = iota
	idleInEpoch
	worked
	finished
)

// step performs one unit of work. A due fence takes precedence over operations, and operations over chores.
func (l *Log) step() stepResult {
	l.mu.Lock()
	if l.fenceDueLocked(l.clock.now()) {
		l.mu.Unlock()
		l.writeFence()
		return worked
	}
	if obsolete := l.obsoleteLocked(); len(obsolete) > 0 {
		l.mu.queue.pin(obsolete[len(obsolete)-1].seq)
		l.mu.Unlock()
		l.skip(obsolete)
		return worked
	}
	l.mu.awaitsSnapshot = l.awaitsSnapshotLocked()
	if batch := l.batchLocked(); len(batch) > 0 {
		l.mu.queue.pin(batch[len(batch)-1].seq)
		l.mu.Unlock()
		l.applyBatch(batch)
		return worked
	}
	compactTo, arming := l.mu.compactTo, l.armingLocked()
	closed, open := l.mu.closed, l.mu.tracker.open && !l.restsLocked()
	l.mu.Unlock()
	switch {
	case closed:
		return finished
	case arming && !l.clock.now().Before(l.armAfter):
		l.writeArmed()
		return worked
	case compactTo > l.primary.first && l.primary.first != 0 && l.primary.store != nil && !l.clock.now().Before(l.compaction.retryAt):
		l.compact(compactTo)
		return worked
	case open:
		return idleInEpoch
	}
	return idle
}

// fenceDueLocked reports whether the next call on the primary is a fence.
func (l *Log) fenceDueLocked(now time.Time) bool {
	tracker := &l.mu.tracker
	switch {
	case !tracker.open:
		return false
	case tracker.wantsFence(), l.mu.wantsFence:
		return true
	case len(l.mu.queue.ops) == 0:
		return false
	}
	head := l.mu.queue.ops[0]
	return head.kind != opAppend && !tracker.mayShorten(head.seq) ||
		tracker.applied > tracker.fenced && now.Sub(l.mu.fenced) > max(probeEvery, lateFactor*min(l.mu.calls.sustained(), maxSlow))
}

// batchLocked returns the next batch from the head of the queue: one operation, the operations of one SetAll, or
// consecutive appends. While the epoch is closing, the batch stops at the last journaled operation. The fence is
// therefore written next, and the journal can continue without a gap if the closing is canceled.
func (l *Log) batchLocked() []*op {
	if len(l.mu.queue.ops) == 0 || l.mu.awaitsSnapshot {
		return nil
	}
	head, tracker, n := l.mu.queue.ops[0], &l.mu.tracker, 1
	if head.kind == opAppend {
		n = mergeable(l.mu.queue.ops, maxOp, func(o *op) bool {
			return !tracker.open || !tracker.closing || o.seq <= tracker.closeAt || head.seq > tracker.closeAt
		})
	}
	for head.lead != 0 && n < len(l.mu.queue.ops) && l.mu.queue.ops[n].lead == head.lead {
		n++
	}
	return l.mu.queue.ops[:n:n]
}

// begin records the start of an attempt on the primary, and returns that time.
func (l *Log) begin(chore bool) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.begin()
	if l.mu.call.since.IsZero() {
		l.mu.call.since = now
	}
	l.mu.call.chore, l.mu.call.attempt = chore, inFlight{since: now}
	return now
}

// endLocked records that the primary's call succeeded.
func (l *Log) endLocked(now time.Time) {
	if l.mu.call.chore {
		l.mu.choreEnd = now
	}
	l.mu.call, l.mu.primaryErr = call{}, nil
	l.backoff = 0
}

// abandonCall abandons the primary's call, so that it no longer counts toward MaxSync. Its error remains in the status.
func (l *Log) abandonCall() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.call = call{}
	l.backoff = 0
}

// failed records an error of the primary. The call continues to count toward MaxSync.
func (l *Log) failed(err error) {
	err = diskAdvice(err)
	l.cfg.Logger.Error("the primary log failed; retrying", "dir", l.cfg.Dir, "error", err)
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.now()
	if l.mu.call.chore {
		l.mu.choreEnd = now
	}
	l.mu.call.attempt, l.mu.call.err, l.mu.primaryErr = inFlight{}, err, err
	l.mu.mode.primaryFailed()
	l.watchSoon()
}

// pause waits before the next attempt on the primary. It returns false if the log is stopping.
func (l *Log) pause() bool {
	if l.backoff == 0 {
		l.backoff = reopenAfter
	}
	t := time.NewTimer(l.backoff)
	defer t.Stop()
	l.backoff = min(2*l.backoff, reopenAfterMax)
	select {
	case <-t.C:
		return true
	case <-l.stop:
		return false
	}
}

// applyBatch writes a batch to the primary.
func (l *Log) applyBatch(batch []*op) {
	entries, ok := l.load(batch)
	if !ok {
		return
	}
	start, ok := l.persist(l.primary.lastKept(batch[0]), func() error {
		if batch[0].lead != 0 && len(batch) > 1 {
			return l.primary.applySets(batch)
		}
		return l.primary.apply(batch[0], entries)
	})
	if ok {
		l.onApplied(batch, start)
	}
}

// persist runs a write on the primary, and returns the start of the attempt that succeeded. After an error it reopens the
// primary, which must still have the entries up to keep, and retries until the log stops or a file is found to be corrupt.
func (l *Log) persist(keep uint64, write func() error) (start time.Time, ok bool) {
	for {
		start = l.begin(false)
		err := write()
		l.cfg.Metrics.PrimarySync(l.clock.since(start))
		if err == nil {
			return start, true
		}
		l.failed(err)
		if l.stopIfCorrupt(err) || !l.reopen(keep) {
			return start, false
		}
	}
}
