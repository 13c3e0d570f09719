// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's leader stores its entries and then sends them: two syncs, one after the
// other. With StoreAhead it sends them while its own disk works. What it may
// tell raft of a follower's answer then is in the README, "Ahead of the disk".

// ErrNotAwaited is returned by AwaitDurable when its caller wants no answer any more.
var ErrNotAwaited = errors.New("the request for the entry was canceled")

// aheadShare is the part of the journal's budget that entries may take which no
// disk has. Beyond it StoreAhead waits, as StoreLogs does.
const aheadShare = 4

// StoreAhead appends entries as StoreLogs does, and returns before they are durable:
// they can be read, and LastIndex counts them. They become durable in order, and
// before anything that is asked of the log later, a vote or a term included; a restart
// may find the log without the last of them. Only a disk that hangs or fails for
// MaxSync keeps them from it, and that ends in Fatal.
//
// AwaitDurable says when an entry is durable. Nobody may be told before that this log has it.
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

// AwaitDurable returns nil once every entry up to index is durable, on either
// disk. On the way they are hedged when they are late. ErrNotAwaited when over is
// closed before; ErrClosed when the log is, and nobody knows what became of them.
func (l *Log) AwaitDurable(index uint64, over <-chan struct{}) error {
	o, err := l.pending(index)
	if o == nil {
		return err
	}
	return l.await(o, over)
}

// Durable reports whether AwaitDurable would return nil at once.
func (l *Log) Durable(index uint64) bool {
	o, err := l.pending(index)
	return o == nil && err == nil
}

// pending returns the newest operation that has to be acknowledged before the entry
// at index counts as durable, nil where it does or, with an error, never will.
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
		return nil, ErrClosed // it may have been given up
	}
	return nil, nil
}

// await is wait for an operation that any number of callers wait for: whoever
// gets the answer puts it back for the next one.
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
			l.watchSoon() // it may be late, and nobody looks at it any more
			return ErrNotAwaited
		case <-t.C:
		}
		next, _ = l.late(o)
	}
}

// report tells the metrics how long operations took that nobody waits for by themselves.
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
