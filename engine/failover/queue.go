// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import "slices"

// A queue holds the operations that the primary has not applied, and accounts for their size. The log's mutex guards it.
type queue struct {
	ops    []*op // in sequence order
	bytes  int64 // total record size of ops
	held   int64 // bytes of memory that ops occupy
	pinned seq   // operations up to here are not spilled again: they are spilled, being applied, or not appends
}

func (q *queue) push(o *op) {
	q.ops = append(q.ops, o)
	q.bytes += int64(o.size)
	q.held += o.memory()
}

// pin keeps the operations up to s from being spilled, so that the applier can use them without the mutex.
func (q *queue) pin(s seq) { q.pinned = max(q.pinned, s) }

// pop removes a batch from the head and returns its record size. The batch may share the queue's array, so the caller must
// not use it afterwards.
func (q *queue) pop(batch []*op) (size int) {
	for _, o := range batch {
		size += o.size
		q.held -= o.memory()
	}
	clear(q.ops[:len(batch)])
	q.ops = q.ops[len(batch):]
	if len(q.ops) == 0 {
		q.ops = nil
	}
	q.bytes -= int64(size)
	return size
}

// replace substitutes one spilled operation for the n operations from position at, which have the same record size in total.
func (q *queue) replace(at, n int, spilled *op) {
	q.held += spilled.memory()
	for _, gone := range q.ops[at : at+n] {
		q.held -= gone.memory()
	}
	q.ops = slices.Replace(q.ops, at, at+n, spilled)
	q.pinned = spilled.seq
}
