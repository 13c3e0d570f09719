// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package verify

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Options configure a Log. The zero value is usable.
type Options struct {
	// Logger receives the reports. It may be nil.
	Logger hclog.Logger
	// Partition is included in reports if it is not empty.
	Partition string
	// Metrics may be nil.
	Metrics Metrics
	// Watcher may be nil.
	Watcher Watcher
}

// A Watcher learns why ranges could not be read back.
type Watcher interface {
	// Unreadable receives the store's error, after the failure is counted. It must not block.
	Unreadable(err error)
}

// A Log is a raft.LogStore that wraps another one. It delegates every call to the underlying store and has the same
// guarantees. An append additionally hashes its entries, but does no extra I/O.
//
// Appends and suffix truncations must come from one goroutine at a time, as they do in raft. All other calls are safe
// for concurrent use.
//
// A Log owns one goroutine, the reader, which reads ranges back one at a time and pauses for as long as it works. Close
// stops it.
type Log struct {
	store     raft.LogStore
	settled   func(index uint64) bool // Journaled.Settled, or always true
	monotonic bool
	nonce     uint64 // identifies the checkpoints that this Log fills in
	log       hclog.Logger
	partition string
	metrics   Metrics
	watcher   Watcher

	// wake signals work for the reader. It has capacity 1, is sent to without blocking, and is never closed.
	wake chan struct{}
	stop chan struct{} // closed by Close
	done chan struct{} // closed when the reader exits
	once sync.Once     // closes stop

	// append serializes appends and suffix truncations. It is held during I/O.
	append sync.Mutex

	mu struct { // never held during I/O
		sync.Mutex
		sums window
		// floor is the last index of a restored snapshot. Entries up to it may be missing.
		floor uint64
		// covered is the end of the last checkpoint's range, or 0.
		covered uint64
		// waiting is the range to be read next, running the one being read.
		waiting, running *task
		skips            []skip // not yet logged; a bounded number
		status           Status
	}
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// task is a range to be read and compared.
type task struct {
	Report
	// void is set if the range was truncated. It is guarded by Log.mu.
	void bool
}

// suspect reports whether the range is known to be corrupt even before it is read.
func (t *task) suspect() bool {
	return !t.Leader.Known || t.Written.Known && t.Written != t.Leader
}

type skip struct {
	reason     Reason
	start, end uint64
}

// New returns a Log that wraps store. The caller remains responsible for closing store.
func New(store raft.LogStore, o Options) *Log {
	l := &Log{
		store: store, nonce: rand.Uint64(), log: o.Logger, partition: o.Partition, metrics: o.Metrics, watcher: o.Watcher,
		wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
	if m, ok := store.(raft.MonotonicLogStore); ok {
		l.monotonic = m.IsMonotonic()
	}
	l.settled = func(uint64) bool { return true }
	if j, ok := store.(Journaled); ok {
		l.settled = j.Settled
	}
	if l.log == nil {
		l.log = hclog.NewNullLogger()
	}
	if l.metrics == nil {
		l.metrics = noMetrics{}
	}
	for _, name := range []string{checkpointsWritten, rangesVerified, readFailures, writeFailures, droppedReports, skippedRanges} {
		l.metrics.IncrementCounter(name, 0) // export zeros, so that alerts can detect the first increase
	}
	l.mu.status.Counters.Skipped = make(map[Reason]uint64)
	go l.run()
	return l
}

// Close stops the reader. It waits for a read in progress, so it blocks while the disk hangs. The underlying store
// stays open, and the Log remains usable without verification. Close is idempotent.
func (l *Log) Close() error {
	l.once.Do(func() { close(l.stop) })
	<-l.done
	return nil
}

// Checkpoint returns an entry for the leader to pass to raft.ApplyLog. data must be a no-op for the state machine.
// StoreLogs fills in the checksum.
func (l *Log) Checkpoint(data []byte) raft.Log {
	return raft.Log{Type: raft.LogCommand, Data: data, Extensions: encode(kindRequest, Checkpoint{Sum: l.nonce})}
}

// Status returns the current status. It does not wait for I/O.
func (l *Log) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.mu.status
	s.Counters = s.Counters.clone()
	return s
}

// IsMonotonic implements raft.MonotonicLogStore. It reports whether the underlying store is monotonic.
func (l *Log) IsMonotonic() bool { return l.monotonic }

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) { return l.store.FirstIndex() }

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) { return l.store.LastIndex() }

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, log *raft.Log) error { return l.store.GetLog(index, log) }

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It fills in the checkpoints that this Log's Checkpoint method returned.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return l.store.StoreLogs(logs)
	}
	l.append.Lock()
	defer l.append.Unlock()
	l.mu.Lock()
	l.cutLocked(logs[0].Index) // a store that is not monotonic overwrites
	checkpoints := l.noteLocked(logs)
	l.mu.Unlock()

	err := l.store.StoreLogs(logs)

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// The entries may or may not have been stored, so the sums are unknown.
		l.mu.sums.forget()
		return err
	}
	for _, c := range checkpoints {
		l.mu.status.Counters.CheckpointsWritten++
		l.metrics.IncrementCounter(checkpointsWritten, 1)
		l.coverLocked(c)
	}
	return nil
}

// noteLocked adds the entries to the sums before they are written, and fills in checkpoints. It returns a task for each
// checkpoint.
func (l *Log) noteLocked(logs []*raft.Log) []*task {
	var found []*task
	sums := &l.mu.sums
	for _, e := range logs {
		sums.seek(e.Index)
		if IsCheckpoint(e) {
			if isRequest(e, l.nonce) {
				c := Checkpoint{Start: sums.begin(), End: e.Index}
				var known bool
				if c.Sum, known = sums.sum(c.Start, c.End); !known {
					c.Start, c.Sum = c.End, 0
				}
				e.Extensions = encode(kindSum, c)
			}
			found = append(found, l.taskLocked(e))
			sums.mark()
		}
		sums.add(entrySum(e))
	}
	return found
}

// taskLocked returns the comparison for a checkpoint.
func (l *Log) taskLocked(e *raft.Log) *task {
	c, err := Decode(e)
	if err != nil {
		return &task{Report: Report{Start: e.Index, End: e.Index, Err: err}}
	}
	t := &task{Report: Report{Start: c.Start, End: c.End, Leader: Sum{c.Sum, true}}}
	if sum, ok := l.mu.sums.sum(c.Start, c.End); ok {
		t.Written = Sum{sum, true}
	}
	return t
}

// coverLocked schedules the comparison of a stored checkpoint's range.
func (l *Log) coverLocked(t *task) {
	if errors.Is(t.Err, ErrVersion) {
		l.skipLocked(Version, t.Start, t.End) // the range's start is unknown
		l.mu.covered = t.End
		return
	}
	if t.Err == nil {
		if l.mu.covered != 0 && t.Start > l.mu.covered {
			l.skipLocked(Uncovered, l.mu.covered, t.Start)
		}
		l.mu.covered = t.End
		if t.Start == t.End {
			return
		}
	}
	switch w := l.mu.waiting; {
	case w == nil:
		l.mu.waiting = t
	case t.suspect() && !w.suspect():
		// A range that is known to be corrupt takes priority, so that it is reported.
		l.mu.waiting = t
		l.skipLocked(Busy, w.Start, w.End)
	default:
		l.skipLocked(Busy, t.Start, t.End)
	}
	l.wakeReader()
}

// maxSkips limits the skipped ranges that wait to be logged. Further ones are only counted.
const maxSkips = 16

func (l *Log) skipLocked(reason Reason, start, end uint64) {
	l.mu.status.Counters.Skipped[reason]++
	l.metrics.IncrementCounter(skippedRanges, 1)
	if reason == Busy {
		l.mu.status.Counters.DroppedReports++
		l.metrics.IncrementCounter(droppedReports, 1)
	}
	if len(l.mu.skips) < maxSkips {
		l.mu.skips = append(l.mu.skips, skip{reason, start, end})
	}
	l.wakeReader()
}

func (l *Log) wakeReader() {
	select {
	case l.wake <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(from, to uint64) error {
	if from > to {
		return l.store.DeleteRange(from, to)
	}
	first, err := l.store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.store.LastIndex()
	if err != nil {
		return err
	}
	if from <= first && to < last {
		// A compaction does not affect the sums, and the reader detects it from FirstIndex. It takes no lock, so that
		// it can run while an append hangs.
		return l.store.DeleteRange(from, to)
	}
	l.append.Lock()
	defer l.append.Unlock()
	l.mu.Lock()
	l.cutLocked(from)
	l.mu.Unlock()
	if err := l.store.DeleteRange(from, to); err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.mu.sums.forget()
		return err
	}
	return nil
}

// cutLocked records that the entries from index i on are being removed.
func (l *Log) cutLocked(i uint64) {
	l.mu.sums.cut(i)
	l.mu.covered = min(l.mu.covered, i)
	for _, t := range []*task{l.mu.waiting, l.mu.running} {
		if t != nil && t.End >= i {
			t.void = true
		}
	}
}

// Restored records that raft has restored a snapshot whose last entry is index. On a store that is not monotonic, raft
// keeps the old entries and appends after a gap, so missing entries up to index are not corruption. Call it from raft's
// FSM.Restore, while no append is in progress.
func (l *Log) Restored(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.sums.forget()
	l.mu.floor = max(l.mu.floor, index)
}

// get reads an entry. It converts a decoder's panic on corrupt bytes into an error, so that the engine does not crash.
func (l *Log) get(index uint64, out *raft.Log) error { return get(l.store, index, out) }

func get(store Reader, index uint64, out *raft.Log) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("entry %d cannot be decoded: %v", index, r)
		}
	}()
	*out = raft.Log{}
	if err := store.GetLog(index, out); err != nil {
		return err
	}
	if out.Index != index {
		return fmt.Errorf("the entry stored at index %d has the index %d", index, out.Index)
	}
	return nil
}

// Journaled is a store that may serve its newest entries from somewhere other than its disk, as a failover log does
// from memory while its disk hangs. Such a read would not verify the disk, so the reader waits.
type Journaled interface {
	// Settled reports whether a read of the entry comes from the disk. It does not block.
	Settled(index uint64) bool
}

// Reader is the read-only part of raft.LogStore.
type Reader interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, log *raft.Log) error
}
