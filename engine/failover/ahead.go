// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's leader normally syncs its entries before it sends them, so a write waits for two sequential syncs. With
// StoreAhead, it sends them while its own sync is in progress. "Ahead of the disk" in README.md has the rules for
// passing a follower's response to raft in that case.

// ErrNotAwaited is returned by AwaitDurable when the caller cancels the wait.
var ErrNotAwaited = errors.New("the request for the entry was canceled")

// aheadShare limits the entries that are not yet durable to 1/aheadShare of the journal's budget. Above that,
// StoreAhead blocks like StoreLogs.
const aheadShare = 4

// StoreAhead appends entries like StoreLogs, but returns before they are durable. They can be read immediately, and
// LastIndex includes them. They become durable in order, and before any later operation, including a vote or a term. A
// crash may lose the newest of them. If the disk stalls or fails for MaxSync, Fatal is called.
//
// The caller must not report an entry as stored until AwaitDurable has returned nil for it.
func (l *Log) StoreAhead(entries []*raft.Log) error {
	last, err := l.appendOps(entries, true)
	if err != nil || last == nil {
		return err
	}
	l.mu.Lock()
	waiting := l.mu.bytes
	if l.cfg.MemoryBudget > 0 {
		waiting = min(waiting, l.mu.held)
	}
	full := waiting > l.cfg.JournalBudget/aheadShare
	l.mu.Unlock()
	if full {
		return l.await(last, nil)
	}
	return nil
}

// AwaitDurable blocks until all entries up to index are durable on either disk, and hedges those that are late. It
// returns ErrNotAwaited if over is closed first. It returns ErrClosed if the log is closed, in which case the entries
// may or may not be durable.
func (l *Log) AwaitDurable(index uint64, over <-chan struct{}) error {
	o, err := l.pending(index)
	if o == nil {
		return err
	}
	return l.await(o, over)
}

// Durable reports whether AwaitDurable would return nil without blocking.
func (l *Log) Durable(index uint64) bool {
	o, err := l.pending(index)
	return o == nil && err == nil
}

// pending returns the newest operation that must be acknowledged before the entry at index is durable. It returns nil
// if the entry is durable, and an error if it never will be.
func (l *Log) pending(index uint64) (*op, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.mu.unacked) - 1; i >= 0; i-- {
		if o := l.mu.unacked[i]; o.kind == opAppend && o.logs[0].Index <= index && o.ahead {
			return o, nil
		}
	}
	switch {
	case index > l.mu.view.last:
		return nil, fmt.Errorf("entry %d is not in the log, which ends at %d: %w", index, l.mu.view.last, raft.ErrLogNotFound)
	case l.mu.closed:
		return nil, ErrClosed // the operation may have been abandoned
	}
	return nil, nil
}

// await is like wait, but allows any number of concurrent callers: each one that receives the result puts it back into
// the channel.
func (l *Log) await(o *op, over <-chan struct{}) error {
	t := l.timer()
	defer func() { t.Stop(); l.timers.Put(t) }()
	for next := o.hedge; ; {
		t.Reset(next - l.clock.since(o.since))
		select {
		case err := <-o.done:
			o.done <- err
			return err
		case <-over:
			l.watchSoon() // the operation may become late without a waiter to hedge it
			return ErrNotAwaited
		case <-t.C:
		}
		next, _ = l.late(o)
	}
}

// report passes the latencies of StoreAhead's operations to the metrics. They have no dedicated waiter that could do
// so.
func (l *Log) report() {
	var few [4]time.Duration
	l.mu.Lock()
	took := append(few[:0], l.mu.took...)
	l.mu.took = l.mu.took[:0]
	l.mu.Unlock()
	for _, d := range took {
		l.cfg.Metrics.WriteAndSync(d)
	}
}
