// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package verify

import (
	"errors"
	"io/fs"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The reader works in pieces and pauses after each for as long as it took, so it uses at most half of a core and of the
// disk.
const (
	pieceEntries = 256
	pieceBytes   = 4 << 20
)

// run is the reader: it compares ranges until stop is closed.
func (l *Log) run() {
	defer close(l.done)
	for {
		select {
		case <-l.wake:
		case <-l.stop:
			return
		}
		for {
			t := l.take()
			l.logSkips()
			if t == nil {
				break
			}
			start := time.Now()
			reason, err := l.read(t)
			t.Elapsed = time.Since(start)
			if err != nil {
				return // stopped
			}
			l.finish(t, reason)
		}
	}
}

func (l *Log) take() *task {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.running, l.mu.waiting = l.mu.waiting, nil
	return l.mu.running
}

// errStopped means that the reader must exit.
var errStopped = errors.New("stopped")

// read reads the range back and stores its sum in t. It returns a Reason if the range must be skipped. The only error
// is errStopped.
func (l *Log) read(t *task) (Reason, error) {
	if !t.Leader.Known {
		return "", nil // nothing to compare with
	}
	var e raft.Log
	var sum uint64
	if err := l.await(t, t.End-1); err != nil {
		return l.classifyReadError(t, t.Start, err)
	}
	began, entries, size := time.Now(), 0, 0
	for i := t.Start; i < t.End; i++ {
		if err := l.fetch(t, i, &e); err != nil {
			return l.classifyReadError(t, i, err)
		}
		sum += entrySum(&e)
		entries++
		size += len(e.Data)
		if entries < pieceEntries && size < pieceBytes {
			continue
		}
		if l.isVoid(t) {
			return Truncated, nil
		}
		if l.pause(time.Since(began)) {
			return "", errStopped
		}
		began, entries, size = time.Now(), 0, 0
	}
	t.Read = Sum{sum, true}
	if t.Written.Known && t.Read != t.Written {
		t.Entry = l.locate(t)
	}
	return "", nil
}

const (
	// Failed reads are retried before corruption is reported, because the store may be reopening or dropping a segment.
	fetchTries = 4
	fetchPause = time.Second
	// awaitPause is the polling interval for a Journaled store.
	awaitPause = 100 * time.Millisecond
)

func (l *Log) fetch(t *task, i uint64, e *raft.Log) error {
	for try := 1; ; {
		err := l.get(i, e)
		if err == nil || errors.Is(err, raft.ErrLogNotFound) {
			return err
		}
		if l.settled(i) { // only errors from the disk count as attempts
			if try == fetchTries {
				return err
			}
			try++
		}
		if l.pause(fetchPause) {
			return errStopped
		}
		if err := l.await(t, i); err != nil {
			return err
		}
	}
}

// errVoid aborts the read of a range that was truncated.
var errVoid = errors.New("truncated")

// await waits until the store serves entry i from its disk.
func (l *Log) await(t *task, i uint64) error {
	for !l.settled(i) {
		if l.isVoid(t) {
			return errVoid
		}
		if l.pause(awaitPause) {
			return errStopped
		}
	}
	return nil
}

// classifyReadError classifies a failed read of entry i. It returns a Reason if the log has legitimately dropped the entry, and
// otherwise records the error in t.
func (l *Log) classifyReadError(t *task, i uint64, err error) (Reason, error) {
	first, ferr := l.store.FirstIndex()
	switch {
	case errors.Is(err, errStopped), errors.Is(ferr, fs.ErrClosed):
		return "", errStopped
	case errors.Is(err, errVoid):
		return Truncated, nil
	case ferr == nil && (first == 0 || first > i):
		return Compacted, nil
	}
	l.mu.Lock()
	floor := l.mu.floor
	l.mu.Unlock()
	if errors.Is(err, raft.ErrLogNotFound) && i <= floor {
		return Snapshot, nil
	}
	t.Err, t.Entry = err, i
	return "", nil
}

func (l *Log) isVoid(t *task) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return t.void
}

// pause sleeps for d, and reports whether the reader must exit.
func (l *Log) pause(d time.Duration) (stop bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return false
	case <-l.stop:
		return true
	}
}

// locate returns the first entry that differs from what was written, or 0. It can check only entries whose individual
// sums are still known.
func (l *Log) locate(t *task) uint64 {
	var e raft.Log
	for i := t.Start; i < t.End; i++ {
		l.mu.Lock()
		want, known := l.mu.sums.sum(i, i+1)
		l.mu.Unlock()
		if !known {
			continue
		}
		if err := l.get(i, &e); err != nil || entrySum(&e) != want {
			return i
		}
	}
	return 0
}

// finish compares the sums of a range, and reports the result to the status, metrics, log and watcher.
func (l *Log) finish(t *task, reason Reason) {
	t.At = time.Now()
	writeFailed, readFailed := t.compare()
	l.mu.Lock()
	l.mu.running = nil
	if t.void {
		reason = Truncated
	}
	if reason != "" {
		l.skipLocked(reason, t.Start, t.End)
		l.mu.Unlock()
		return
	}
	r := t.Report
	s := &l.mu.status
	s.Last = &r
	count := func(counter *uint64, name string) {
		*counter++
		l.metrics.IncrementCounter(name, 1)
	}
	count(&s.Counters.RangesVerified, rangesVerified)
	if writeFailed {
		count(&s.Counters.WriteChecksumFailures, writeFailures)
	}
	if readFailed {
		count(&s.Counters.ReadChecksumFailures, readFailures)
	}
	if r.Result != OK {
		s.LastFailure = &r
	}
	l.mu.Unlock()
	l.logReport(&r, readFailed)
	if readFailed && r.Err != nil && l.watcher != nil {
		l.watcher.Unreadable(r.Err)
	}
}

// logReport logs a report in the same format as Consul.
func (l *Log) logReport(r *Report, readFailed bool) {
	args := []any{"elapsed", r.Elapsed, "leaderChecksum", r.Leader.String(), "rangeEnd", r.End, "rangeStart", r.Start, "readChecksum", r.Read.String()}
	if r.Result == OK {
		l.log.Info("verification checksum OK", l.withPartition(args)...)
		return
	}
	args = append(args, "writeChecksum", r.Written.String())
	if r.Entry != 0 {
		args = append(args, "entry", r.Entry)
	}
	if r.Err != nil {
		args = append(args, "error", r.Err)
	}
	what, next := "the entries that this server reads from its log differ from those it wrote", storageAdvice
	if errors.Is(r.Err, vfs.ErrCorrupt) {
		next = corruptFileAdvice
	}
	if r.Result == InFlight {
		what, next = "the entries that this server received differ from those the leader wrote", inFlightAdvice
		if readFailed {
			what += ", and the entries that it reads back differ from both"
		}
	}
	l.log.Error("verification checksum FAILED: "+string(r.Result)+": "+what, append(l.withPartition(args), "next", next)...)
}

// logSkips logs the skipped ranges.
func (l *Log) logSkips() {
	l.mu.Lock()
	skips := l.mu.skips
	l.mu.skips = nil
	l.mu.Unlock()
	for _, s := range skips {
		args := l.withPartition([]any{"reason", s.reason, "rangeEnd", s.end, "rangeStart", s.start})
		switch s.reason {
		case Busy:
			l.log.Warn("verification skipped a range because another one was still being read: if this persists, increase raft_logstore.verification.interval", args...)
		case Compacted:
			l.log.Warn("verification skipped a range that was already compacted: if this persists, decrease raft_logstore.verification.interval", args...)
		default:
			l.log.Info("verification skipped a range", args...)
		}
	}
}

// withPartition appends the partition to a log line's arguments.
func (l *Log) withPartition(args []any) []any {
	if l.partition != "" {
		args = append(args, "partition", l.partition)
	}
	return args
}
