// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Log is a raft log and stable store whose writes move to a side disk while
// the primary's disk hangs. It implements raft.LogStore, raft.StableStore and
// raft.MonotonicLogStore.
//
// Every method is safe for concurrent use. StoreLogs, Set, SetUint64 and a
// DeleteRange that removes the end of the log return once the change is
// durable, on the primary or on the side. GetLog reads the primary's disk for
// entries that it has (and the side disk for spilled ones), and Get and GetUint64 for keys that are not raft's and were not
// written here; no other method waits for it.
type Log struct {
	cfg   Config
	fs    vfs.FS
	id    Identity
	side  *Side // nil: no failover
	clock clock

	mu struct {
		sync.Mutex
		led     ledger
		view    overlay
		stable  map[string]stableValue // what raft reads, and every value that was written here
		queue   []*op                  // not applied yet, in sequence order
		bytes   int64                  // of the records of queue
		held    int64                  // bytes of memory that queue occupies
		pinned  seq                    // operations up to here stay as they are in queue: they are spilled, being applied, or no appends
		extents extentCache
		growth  growth
		unacked []*op // waited for, in sequence order
		hedge   hedge
		calls   recent // of operations and fences on the primary
		writes  recent // from submission to acknowledgement

		threshold, maxSync time.Duration
		call               call      // what the primary is busy with
		choreEnd           time.Time // when the newest chore on the primary ended
		submitted          time.Time // of the newest operation
		fenced             time.Time // when the newest fence ended
		wantsFence         bool      // somebody waits for a fence, though the epoch goes on
		compactTo          uint64    // entries below it may leave the primary
		side               armament
		sideErr            error           // the open epoch's journal failed; sticky until the epoch ends
		primaryErr         error           // the primary's newest error, nil since it answered again
		replayed           int             // operations that Open found in journals
		hedging            bool            // the epoch is a hedge so far
		took               []time.Duration // of operations ahead of the disk, for report
		mode               mode
		switched           time.Time // when the mode last changed, by the system's clock
		outlasting         bool      // the primary is beyond MaxSync, and Outlast has returned true
		closed             bool
	}

	// The applier's own: the primary and what is in it.
	primary      Store
	primaryM     sync.RWMutex  // readers hold it shared; who takes the primary away or puts it there holds it alone
	back         chan struct{} // while there is no primary: closed when there is one again
	fence        *fenceFile
	record       logRecord
	pFirst       uint64
	pLast        uint64
	piece        uint64    // entries that the next piece of compaction removes
	compactAfter time.Time // no compaction before that: one failed
	armAfter     time.Time // no record of armed sides before that: one could not be written
	backoff      time.Duration
	release      func() error // the log's lock

	corruption error           // why the applier has stopped; set before broken is closed
	broken     chan struct{}   // closed by the applier
	rewrites   chan chan error // RewriteMetadata → applier; depth 1; never closed

	setting  chan struct{} // depth 1: full while a stable value is being written
	wake     chan struct{} // depth 1, to the applier
	watching chan struct{} // depth 1, to the watcher: something is late
	overdue  chan struct{} // depth 1, watcher → runOutlast: the primary is beyond MaxSync
	settled  chan struct{} // closed when the side is armed, or known not to be
	settle   sync.Once
	stop     chan struct{} // closed by Close
	halt     sync.Once
	ended    sync.Once      // Fatal was called
	drained  chan struct{}  // closed by the applier at its end
	owned    sync.WaitGroup // the watcher; the armer may be held by a side that hangs
	ending   ending
	timers   sync.Pool // of waits
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.StableStore       = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// IsMonotonic tells raft that entries are only ever appended behind the last.
func (l *Log) IsMonotonic() bool { return true }

// FirstIndex is the first index, 0 for an empty log. It does not read the disk.
func (l *Log) FirstIndex() (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.view.first, nil
}

// LastIndex is the last index, 0 for an empty log. It does not read the disk.
func (l *Log) LastIndex() (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.view.last, nil
}

// GetLog fills in the entry at index; raft.ErrLogNotFound outside the log.
func (l *Log) GetLog(index uint64, out *raft.Log) error {
	for {
		l.mu.Lock()
		o, err := l.mu.view.get(index)
		l.mu.Unlock()
		if err != nil {
			return err
		}
		if o == nil {
			break
		}
		entries, err := l.entriesOf(o)
		if err == nil {
			*out = *entries[index-o.firstIndex()]
		}
		if !errors.Is(err, errApplied) {
			return err
		}
	}
	primary, err := l.reading()
	if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	defer l.primaryM.RUnlock()
	return primary.GetLog(index, out)
}

// StoreLog stores one entry.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// maxOp bounds what one operation carries, so that a large append becomes
// several journal records. One entry may be larger.
const maxOp = 4 << 20

// StoreLogs appends entries, which have to follow the log's end or replace
// its suffix. Durable when it returns. The entries must not be changed afterwards.
//
// ErrStalled, on a leader only: nothing was appended. Not so with a configuration among the entries:
// raft puts that in force whatever the answer is, and would go on with servers that no other one
// knows. Such an append waits, as votes do, and any other error of it is one for Fatal.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	configures := slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration })
	err := l.storeLogs(entries, !configures)
	if err != nil && configures && !errors.Is(err, ErrClosed) {
		l.fatal(fmt.Errorf("the log of %s failed to store a configuration that raft has already activated: %w", l.cfg.Dir, err))
	}
	return err
}

// storeLogs appends entries. mayGiveUp is whether a leader takes them back when no disk takes them.
func (l *Log) storeLogs(entries []*raft.Log, mayGiveUp bool) error {
	last, err := l.appendOps(entries, false)
	if err != nil || last == nil {
		return err
	}
	if !mayGiveUp {
		return l.wait(last, 0)
	}
	return l.wait(last, entries[0].Index)
}

// appendOps hands over an append, in as many operations as it takes, and returns
// the last one, nil for no entries. Who is to wait for the append waits for that
// one, or, for an append ahead of the disk, anybody for any of them.
func (l *Log) appendOps(entries []*raft.Log, ahead bool) (last *op, err error) {
	if len(entries) == 0 {
		return nil, nil
	}
	first := entries[0].Index
	if err := contiguous(entries); err != nil {
		return nil, err // before anything of it is appended
	}
	if last, _ := l.LastIndex(); first <= last {
		// What is replaced goes by an operation of its own, so that the primary
		// never has the old suffix gone and the new one not there yet under one number.
		if err := l.DeleteRange(first, last); err != nil {
			return nil, err
		}
	}
	limit := min(maxOp, int(l.cfg.JournalFileSize)-journalStart-recordSize(&op{kind: opAppend})) // a record fits into one file
	for len(entries) > 0 {
		n, size := 1, entryBytes(entries[0])
		for n < len(entries) && size+entryBytes(entries[n]) <= limit {
			size += entryBytes(entries[n])
			n++
		}
		o := newOp(opAppend)
		o.logs, o.ahead = slices.Clone(entries[:n]), ahead
		entries = entries[n:]
		if err := l.submit(o, ahead || len(entries) == 0); err != nil {
			return nil, err
		}
		last = o
	}
	return last, nil
}

// DeleteRange removes entries at the front or at the end of the log. From the
// front it moves the first index at once and the primary follows when it is
// idle, which is not durable: after a crash old entries may be there again.
func (l *Log) DeleteRange(low, high uint64) error {
	l.mu.Lock()
	v := &l.mu.view
	if v.empty() || high < v.first || low > v.last {
		l.mu.Unlock()
		return nil
	}
	var o *op
	switch {
	case low <= v.first && high >= v.last:
		o = newOp(opReset)
	case low <= v.first:
		v.truncatePrefix(high + 1)
		l.mu.compactTo = max(l.mu.compactTo, high+1)
		l.mu.Unlock()
		l.poke()
		return nil
	case high >= v.last:
		o = newOp(opTruncate)
		o.index = low
	default:
		first, last := v.first, v.last
		l.mu.Unlock()
		return fmt.Errorf("removing %d to %d would leave a gap in a log of %d to %d", low, high, first, last)
	}
	l.mu.Unlock()
	if err := l.submit(o, true); err != nil {
		return err
	}
	return l.wait(o, 0)
}

func newOp(kind opKind) *op { return &op{kind: kind, done: make(chan error, 1)} }

// submit numbers an operation, makes it visible, and hands it to the applier
// and, while an epoch is open, to the side.
func (l *Log) submit(o *op, waited bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.submitLocked(o, waited)
}

func (l *Log) submitLocked(o *op, waited bool) error {
	if err := l.enqueueLocked(o, waited); err != nil {
		return err
	}
	l.dispatchLocked(o.since)
	return nil
}

// enqueueLocked numbers an operation and makes it visible.
func (l *Log) enqueueLocked(o *op, waited bool) error {
	if l.mu.closed {
		return ErrClosed
	}
	o.size = recordSize(o)
	o.since = l.clock.now()
	l.mu.submitted = o.since
	switch o.kind {
	case opAppend:
		if err := l.mu.view.append(o); err != nil {
			return err
		}
	case opTruncate:
		l.mu.view.truncate(o.index)
	case opReset:
		l.mu.view.reset()
		l.mu.compactTo = 0
	case opSet, opSetUint64:
		l.mu.stable[string(o.key)] = stableValue{value: o.value}
	}
	o.seq = l.mu.led.submit(o.kind == opAppend)
	o.hedge = l.hedgeAfterLocked(o.since, o.size)
	l.mu.queue = append(l.mu.queue, o)
	l.mu.bytes += int64(o.size)
	l.mu.held += o.memory()
	if waited {
		l.mu.unacked = append(l.mu.unacked, o)
	}
	return nil
}

// dispatchLocked passes new operations to the disks.
func (l *Log) dispatchLocked(now time.Time) {
	// What arrives while the head is late does not wait for a hedge of its own.
	l.hedgeLocked(l.mu.queue[0], now)
	if l.mu.led.closing {
		l.hedgeLocked(l.mu.queue[len(l.mu.queue)-1], now) // the head may be acknowledged already
	}
	l.issueLocked()
	l.poke()
}

// poke wakes the applier.
func (l *Log) poke() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// issueLocked hands the side what the open epoch's journal lacks. At the
// budget's end it hands over nothing any more, as if the side hung.
func (l *Log) issueLocked() {
	led := &l.mu.led
	from, to := led.toIssue()
	if from > to || l.mu.sideErr != nil {
		return
	}
	if l.overBudgetLocked() {
		l.sideFailedLocked(fmt.Errorf("%w: %d bytes are waiting for the primary, and the budget is %d", ErrJournalFull, l.mu.bytes, l.budgetLocked()))
		return
	}
	// The queue holds every operation above applied, and toIssue names none
	// below: while the epoch is closing the applier does not go past closeAt.
	ops := l.mu.queue[l.positionLocked(from) : l.positionLocked(to)+1]
	led.onIssued(to)
	w := &journalWrite{journal: l.mu.side.journal, epoch: led.epoch, ops: slices.Clone(ops), fenced: led.fenced, result: l.onJournaled}
	if led.durable >= led.first {
		w.durable = led.durable
	}
	l.side.write(w)
}

// onJournaled is the side's answer. Behind a write that failed nothing counts
// any more: the chain has a hole.
func (l *Log) onJournaled(epoch uint64, upTo seq, took time.Duration, err error) {
	l.cfg.Metrics.SideSync(took)
	defer l.report()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.led.open || epoch != l.mu.led.epoch || l.mu.sideErr != nil {
		return
	}
	if err != nil {
		l.sideFailedLocked(err)
		return
	}
	l.mu.led.onDurable(epoch, upTo)
	l.ackLocked()
	l.spillLocked()
}

// sideFailedLocked gives the open epoch's journal up.
func (l *Log) sideFailedLocked(err error) {
	l.mu.sideErr = err
	l.cfg.Logger.Error("cannot write to the side disk: writes wait for the primary", "side", l.side.Dir(), "error", err)
}

// ackableLocked reports whether o may be acknowledged. The records of one SetAll have different keys, so replaying some of
// them over a primary that has all changes nothing.
func (l *Log) ackableLocked(o *op) bool {
	led := &l.mu.led
	return led.ackable(o.seq) || o.lead != 0 && led.applied >= o.seq && !led.replayableBelow(o.lead)
}

// ackLocked answers every waiting operation that may be acknowledged.
func (l *Log) ackLocked() {
	n := 0
	for n < len(l.mu.unacked) && l.ackableLocked(l.mu.unacked[n]) {
		o := l.mu.unacked[n]
		l.mu.writes.add(l.clock.since(o.since))
		if o.ahead {
			l.mu.took = append(l.mu.took, l.clock.since(o.since))
		}
		o.done <- nil
		l.mu.unacked[n] = nil
		n++
	}
	l.mu.unacked = l.mu.unacked[n:]
	if len(l.mu.unacked) == 0 {
		l.mu.unacked = nil
	}
}
