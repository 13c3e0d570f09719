// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"time"

	"github.com/hashicorp/raft"
)

// opKind is the type of an operation. Its values are stored in journals.
type opKind uint8

const (
	// opAppend replaces the log from the index of its first entry onward, which makes replay idempotent (rule 4).
	opAppend opKind = 1
	// opTruncate removes the suffix from an index on.
	opTruncate opKind = 2
	// opReset removes everything; the next append may start anywhere.
	opReset opKind = 3
	// opSet and opSetUint64 write one value of the stable store.
	opSet       opKind = 4
	opSetUint64 opKind = 5
)

// An op is one mutation of a log. After its submission, only the bookkeeping fields change.
type op struct {
	seq   seq
	kind  opKind
	logs  []*raft.Log // opAppend: contiguous, at least one
	index uint64      // opTruncate: the first index to remove
	key   []byte      // opSet, opSetUint64
	value []byte      // opSet; opSetUint64: 8 bytes, big endian
	size  int         // bytes of its journal record, header included
	lead  seq         // opSet, opSetUint64: the first operation of the same call
	ahead bool        // submitted by StoreAhead, so it has any number of waiters

	// file and off locate its record. The side disk's writer sets them before it reports the record as durable.
	file *journalFile
	off  int64
	// spilled is set if the op stands for consecutive appends that are only in the journal. It then has no logs, the seq of
	// the last one, and their total size.
	spilled *extent

	// done receives one value when the operation is acknowledged or abandoned. It has depth 1 and is never closed.
	// Waiters for an operation that is ahead put the value back.
	done  chan error
	since time.Time     // when it was submitted
	hedge time.Duration // H, the delay after which it is late
}

// firstIndex and lastIndex return the bounds of an append.
func (o *op) firstIndex() uint64 {
	if o.spilled != nil {
		return o.spilled.first
	}
	return o.logs[0].Index
}

func (o *op) lastIndex() uint64 {
	if o.spilled != nil {
		return o.spilled.last
	}
	return o.logs[len(o.logs)-1].Index
}

// opOverhead is about how many bytes of memory an operation needs besides its record.
const opOverhead = 512

// memory estimates how many bytes o occupies.
func (o *op) memory() int64 {
	if o.spilled != nil {
		return opOverhead
	}
	return int64(o.size + opOverhead)
}

// shortens reports whether o may make the log shorter.
func (o *op) shortens() bool { return o.kind == opTruncate || o.kind == opReset }
