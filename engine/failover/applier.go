// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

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
	for _, at := range []time.Time{l.compactAfter, l.armAfter} {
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
		l.mu.pinned = max(l.mu.pinned, obsolete[len(obsolete)-1].seq)
		l.mu.Unlock()
		l.skip(obsolete)
		return worked
	}
	l.mu.awaitsSnapshot = l.awaitsSnapshotLocked()
	if batch := l.batchLocked(); len(batch) > 0 {
		l.mu.pinned = max(l.mu.pinned, batch[len(batch)-1].seq)
		l.mu.Unlock()
		l.applyBatch(batch)
		return worked
	}
	compactTo, arming := l.mu.compactTo, l.armingLocked()
	closed, open := l.mu.closed, l.mu.led.open && !l.restsLocked()
	l.mu.Unlock()
	switch {
	case closed:
		return finished
	case arming && !l.clock.now().Before(l.armAfter):
		l.writeArmed()
		return worked
	case compactTo > l.pFirst && l.pFirst != 0 && l.primary != nil && !l.clock.now().Before(l.compactAfter):
		l.compact(compactTo)
		return worked
	case open:
		return idleInEpoch
	}
	return idle
}

// fenceDueLocked reports whether the next call on the primary is a fence.
func (l *Log) fenceDueLocked(now time.Time) bool {
	led := &l.mu.led
	switch {
	case !led.open:
		return false
	case led.wantsFence(), l.mu.wantsFence:
		return true
	case len(l.mu.queue) == 0:
		return false
	}
	head := l.mu.queue[0]
	return head.kind != opAppend && !led.mayShorten(head.seq) ||
		led.applied > led.fenced && now.Sub(l.mu.fenced) > max(probeEvery, lateFactor*min(l.mu.calls.sustained(), maxSlow))
}

// batchLocked returns the next batch from the head of the queue: one operation, the operations of one SetAll, or
// consecutive appends. While the epoch is closing, the batch stops at the last journaled operation. The fence is
// therefore written next, and the journal can continue without a gap if the closing is canceled.
func (l *Log) batchLocked() []*op {
	if len(l.mu.queue) == 0 || l.mu.awaitsSnapshot {
		return nil
	}
	head, led, n := l.mu.queue[0], &l.mu.led, 1
	if head.kind == opAppend {
		n = mergeable(l.mu.queue, maxOp, func(o *op) bool {
			return !led.open || !led.closing || o.seq <= led.closeAt || head.seq > led.closeAt
		})
	}
	for head.lead != 0 && n < len(l.mu.queue) && l.mu.queue[n].lead == head.lead {
		n++
	}
	return l.mu.queue[:n:n]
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
	start, ok := l.persist(l.lastKept(batch[0]), func() error {
		if batch[0].lead != 0 && len(batch) > 1 {
			return l.applySets(batch)
		}
		return l.apply(batch[0], entries)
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

// apply executes one operation on the primary. Operations are idempotent, so it may be repeated after an error.
func (l *Log) apply(o *op, entries []*raft.Log) error {
	if l.primary == nil {
		return errors.New("the primary is not open")
	}
	switch o.kind {
	case opAppend:
		if err := l.removeFrom(entries[0].Index); err != nil {
			return err
		}
		// boltdb would silently accept an append that leaves a gap.
		if l.pLast != 0 && entries[0].Index != l.pLast+1 {
			return inFile(l.cfg.Dir, damaged("cannot append at %d to a log that ends at %d", entries[0].Index, l.pLast))
		}
		if err := l.primary.StoreLogs(entries); err != nil {
			return err
		}
		if l.pFirst == 0 {
			l.pFirst = entries[0].Index
		}
		l.pLast = entries[len(entries)-1].Index
		return nil
	case opTruncate:
		return l.removeFrom(o.index)
	case opReset:
		return l.removeFrom(0)
	case opSet:
		return l.primary.Set(o.key, o.value)
	case opSetUint64:
		return l.primary.SetUint64(o.key, beUint64(o.value))
	}
	return fmt.Errorf("operation %d has the unknown kind %d", o.seq, o.kind)
}

// lastKept returns the last index that the primary must still have if o fails partway.
func (l *Log) lastKept(o *op) uint64 {
	switch o.kind {
	case opAppend:
		return min(l.pLast, o.firstIndex()-1)
	case opTruncate:
		return min(l.pLast, o.index-1)
	case opReset:
		return 0
	case opSet, opSetUint64:
	}
	return l.pLast
}

// removeFrom removes the primary's suffix from index on.
func (l *Log) removeFrom(index uint64) error {
	if l.pLast == 0 || index > l.pLast {
		return nil
	}
	low := max(index, l.pFirst)
	if err := l.primary.DeleteRange(low, l.pLast); err != nil {
		return err
	}
	if low == l.pFirst {
		l.pFirst, l.pLast = 0, 0
	} else {
		l.pLast = low - 1
	}
	return nil
}

// onApplied removes a batch from the queue, decides whether the epoch can close, and acknowledges the operations that
// are now safe.
func (l *Log) onApplied(batch []*op, start time.Time) {
	now := l.clock.now()
	defer l.report()
	l.mu.Lock()
	defer l.mu.Unlock()
	size := 0
	for _, o := range batch {
		size += o.size
		l.mu.held -= o.memory()
	}
	newest := batch[len(batch)-1].seq
	clear(l.mu.queue[:len(batch)])
	l.mu.queue = l.mu.queue[len(batch):]
	if len(l.mu.queue) == 0 {
		l.mu.queue = nil
	}
	l.mu.bytes -= int64(size)
	l.mu.led.onApplied(newest)
	l.mu.view.applied(newest)
	l.endLocked(now)
	if !l.mu.mode.failedOver || size < largeWrite { // the batches of a backlog would raise H for the failback
		l.mu.hedge.observe(now, now.Sub(start), size, l.mu.threshold)
	}
	l.respondedLocked(now, now.Sub(start))
	l.failbackLocked(now, start, size)
	l.ackLocked()
}

// writeFence records the last applied operation in one slot of the fence. The value takes effect once the next call has
// written the other slot. The fence is written only while an epoch is open, and the epoch stays open if the write
// fails.
func (l *Log) writeFence() {
	l.mu.Lock()
	open, v := l.mu.led.open, l.fenceLocked()
	l.mu.Unlock()
	if !open {
		l.abandonCall() // a failed fence write needs no retry
		return
	}
	start := l.begin(false)
	err := l.fence.write(v)
	l.cfg.Metrics.PrimarySync(l.clock.since(start))
	if err != nil {
		l.failed(err)
		l.pause()
		return
	}
	defer l.report()
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock.now()
	l.endLocked(now)
	l.mu.fenced = now
	l.mu.wantsFence = l.mu.wantsFence && l.fence.effective.seq < v.seq
	l.respondedLocked(now, now.Sub(start))
	l.mu.led.onFenced(l.fence.effective.seq)
	l.failbackLocked(now, start, 0)
	l.ackLocked()
}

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

// compact removes one piece of the entries below to from the primary. It has no deadline, and runs only when no
// operation is waiting.
func (l *Log) compact(to uint64) {
	high := min(l.pFirst+l.piece-1, to-1, l.pLast)
	start := l.begin(true)
	err := l.primary.DeleteRange(l.pFirst, high)
	took := l.clock.since(start)
	l.cfg.Metrics.PrimarySync(took)
	if err != nil {
		l.compactAfter = start.Add(compactRetry)
		l.failed(fmt.Errorf("compacting: %w", err))
		if errors.Is(err, vfs.ErrCorrupt) || l.reopen(l.pLast) { // reopening does not repair a file
			l.abandonCall() // no caller waits for the piece, which is retried later
		}
		return
	}
	switch {
	case took < quickPiece && high == l.pFirst+l.piece-1:
		l.piece = min(2*l.piece, maxPiece)
	case took > slowPiece:
		l.piece = max(l.piece/2, min(minPiece, l.cfg.CompactionPiece))
	}
	if l.pFirst = high + 1; high == l.pLast {
		l.pFirst, l.pLast = 0, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked(l.clock.now())
}
