// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Beyond Config.MemoryBudget, the oldest appends that are durable in the journal are spilled: the queue and the overlay keep
// one small operation for about a megabyte of them, and their entries are read back when they are needed (rule 20).
//
// The records stay readable until they are applied, because a file is reused or removed only after the fence has passed it,
// and a journal is closed only between epochs.

// maxExtent is how many bytes are read back at a time, unless one record is larger.
const maxExtent = 1 << 20

// An extent is consecutive records of one journal file, which append consecutive entries.
type extent struct {
	epoch       uint64
	from        seq    // the first operation
	first, last uint64 // indexes
}

// positionLocked returns the position of operation s in the queue. The result is valid only if no later operation has been
// spilled.
func (l *Log) positionLocked(s seq) int {
	return len(l.mu.queue.ops) - int(l.mu.tracker.last+1-s)
}

// spillLocked brings the queue back within the memory budget, as far as the journal has its operations.
func (l *Log) spillLocked() {
	budget, tracker := l.cfg.MemoryBudget, &l.mu.tracker
	for budget > 0 && l.mu.queue.held > budget {
		from := max(l.mu.queue.pinned, tracker.applied) + 1
		if from > tracker.durable {
			return
		}
		at := l.positionLocked(from)
		durable := l.mu.queue.ops[at : l.positionLocked(tracker.durable)+1]
		head := durable[0]
		if head.kind != opAppend {
			l.mu.queue.pinned = from
			continue
		}
		n := mergeable(durable, int(min(maxExtent, budget/4)), func(o *op) bool { return o.file == head.file })
		if n == len(durable) {
			return // the extent can still grow, and many small ones would not bound the memory
		}
		o := spilledOp(durable[:n], tracker.epoch)
		l.mu.queue.replace(at, n, o)
		l.mu.view.spill(o)
	}
}

// spilledOp returns the operation that stands for mergeable appends whose records are in one file.
func spilledOp(ops []*op, epoch uint64) *op {
	head, tail := ops[0], ops[len(ops)-1]
	o := &op{
		seq: tail.seq, kind: opAppend, since: head.since, hedge: head.hedge, file: head.file, off: head.off,
		spilled: &extent{epoch: epoch, from: head.seq, first: head.firstIndex(), last: tail.lastIndex()},
	}
	for _, part := range ops {
		o.size += part.size
	}
	return o
}

// mergeable returns how many operations at the start of ops can be merged into one append. ops[0]
// must be an append, and always counts. Each further operation must continue the previous one, keep the size within limit,
// and satisfy accept.
func mergeable(ops []*op, limit int, accept func(*op) bool) (n int) {
	size := ops[0].size
	for n = 1; n < len(ops); n++ {
		o := ops[n]
		if o.kind != opAppend || o.firstIndex() != ops[n-1].lastIndex()+1 || size+o.size > limit || !accept(o) {
			break
		}
		size += o.size
	}
	return n
}

// readSpilled reads the entries of a spilled operation, and verifies their checksums and their place in the chain.
func (l *Log) readSpilled(o *op) ([]*raft.Log, error) {
	records, err := readRecords(o.file, o.off, o.off+int64(o.size), l.fence.sum)
	if err != nil {
		return nil, err
	}
	var entries []*raft.Log
	next := o.spilled.from
	for i := range records {
		r := &records[i]
		if r.epoch != o.spilled.epoch || r.op.seq != next {
			break
		}
		entries = append(entries, r.op.logs...)
		next++
	}
	if next != o.seq+1 {
		return nil, inFile(o.file.path, damaged("operation %d of epoch %d is not where it was written", next, o.spilled.epoch))
	}
	return entries, nil
}

// An extentCache holds the spilled operations that were read last, the newest first: followers catch up sequentially.
type extentCache [4]struct {
	op      *op
	entries []*raft.Log
}

// errApplied means that the primary has received a spilled operation while it was being read.
var errApplied = errors.New("the entry has moved to the primary")

// entriesOf returns the entries of an append for a reader. Like a read of the primary, it waits while the disk fails.
func (l *Log) entriesOf(o *op) ([]*raft.Log, error) {
	if o.spilled == nil {
		return o.logs, nil
	}
	l.mu.Lock()
	cache := l.mu.extents
	l.mu.Unlock()
	for _, c := range cache {
		if c.op == o {
			return c.entries, nil
		}
	}
	for {
		entries, err := l.readSpilled(o)
		l.mu.Lock()
		applied := l.mu.tracker.applied >= o.seq
		if c := &l.mu.extents; err == nil && !applied {
			copy(c[1:], c[:])
			c[0].op, c[0].entries = o, entries
		}
		l.mu.Unlock()
		switch {
		case err == nil:
			return entries, nil
		case applied:
			return nil, errApplied
		case permanent(err):
			return nil, err
		}
		select {
		case <-time.After(reopenAfter):
		case <-l.stop:
			return nil, ErrClosed
		}
	}
}

// load returns the entries of a batch for the applier, and retries until it has them. It returns false if the log is being
// stopped, or if their only copy is corrupt.
func (l *Log) load(batch []*op) (entries []*raft.Log, ok bool) {
	if len(batch) == 1 && batch[0].spilled == nil {
		return batch[0].logs, true
	}
	for _, o := range batch {
		part := o.logs
		for o.spilled != nil && part == nil {
			l.begin(false)
			l.mu.Lock()
			l.mu.call.readsJournal = true
			l.mu.Unlock()
			var err error
			if part, err = l.readSpilled(o); err == nil {
				l.abandonCall()
				break
			}
			l.failed(fmt.Errorf("reading entries that only the side disk has: %w", err))
			if l.stopIfCorrupt(err) || !l.pause() {
				return nil, false
			}
		}
		entries = append(entries, part...)
	}
	return entries, true
}
