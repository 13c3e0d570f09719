// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"slices"
	"sort"

	"github.com/hashicorp/raft"
)

// An overlay is the log as its callers see it: the primary's entries, followed by those of operations that the primary
// has not applied.
//
//	first            base                 last
//	  ├───── primary ──┼──── operations ────┤
//
// Entries from first to base-1 are read from the primary, and entries from base to last from the operations. The
// overlay does no I/O. The log's mutex guards it.
//
// Invariant: the spans cover base to last without gaps, in the order of their operations.
type overlay struct {
	first, last uint64 // both 0 for an empty log
	base        uint64
	spans       []span
}

// A span consists of the entries of an append that are still part of the log. It starts after the previous span.
type span struct {
	op   *op
	last uint64
}

func (o *overlay) empty() bool { return o.last == 0 }

// append replaces the log with the entries of the given operation, from the index of its first entry onward.
func (o *overlay) append(by *op) error {
	from := by.firstIndex()
	if err := contiguous(by.logs); err != nil {
		return err
	}
	if !o.empty() && from > o.last+1 {
		return fmt.Errorf("cannot append at %d after a log that ends at %d", from, o.last)
	}
	if o.truncate(from); o.empty() {
		o.first = from
	}
	if len(o.spans) == 0 {
		o.base = from
	}
	o.last = by.lastIndex()
	o.spans = append(o.spans, span{by, o.last})
	return nil
}

// contiguous returns an error if the indexes of logs have a gap.
func contiguous(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	from := logs[0].Index
	for i, l := range logs {
		if l.Index != from+uint64(i) {
			return fmt.Errorf("entry %d follows entry %d in one append", l.Index, from+uint64(i)-1)
		}
	}
	return nil
}

// truncate removes the suffix from index on.
func (o *overlay) truncate(index uint64) {
	switch {
	case o.empty() || index > o.last:
		return
	case index <= o.first:
		o.reset()
		return
	case index > o.base:
		at := o.find(index - 1)
		o.spans[at].last = index - 1
		o.spans = slices.Delete(o.spans, at+1, len(o.spans))
	default:
		o.spans, o.base = nil, index
	}
	o.last = index - 1
}

// truncatePrefix removes everything below first, which must not be above last.
func (o *overlay) truncatePrefix(first uint64) {
	if o.empty() || first <= o.first {
		return
	}
	o.drop(o.find(first))
	o.first, o.base = first, max(o.base, first)
}

// reset removes everything.
func (o *overlay) reset() { *o = overlay{} }

// applied drops the spans of the operations up to the given sequence number, which the primary now has.
func (o *overlay) applied(by seq) { o.drop(o.after(by)) }

// spill replaces the spans of all the operations that a spilled operation stands for with a single span.
func (o *overlay) spill(spilled *op) {
	if from, to := o.after(spilled.spilled.from-1), o.after(spilled.seq); from < to {
		o.spans = slices.Replace(o.spans, from, to, span{spilled, o.spans[to-1].last})
	}
}

// get returns the operation that has the entry at index, or nil if the primary has it.
func (o *overlay) get(index uint64) (*op, error) {
	switch {
	case o.empty() || index < o.first || index > o.last:
		return nil, raft.ErrLogNotFound
	case index < o.base:
		return nil, nil
	}
	return o.spans[o.find(index)].op, nil
}

// find returns the position of the first span that reaches index.
func (o *overlay) find(index uint64) int {
	return sort.Search(len(o.spans), func(i int) bool { return o.spans[i].last >= index })
}

// after returns the position of the first span of an operation after s.
func (o *overlay) after(s seq) int {
	return sort.Search(len(o.spans), func(i int) bool { return o.spans[i].op.seq > s })
}

// drop removes the first n spans.
func (o *overlay) drop(n int) {
	if n == 0 {
		return
	}
	o.base = o.spans[n-1].last + 1
	clear(o.spans[:n])
	if o.spans = o.spans[n:]; len(o.spans) == 0 {
		o.spans = nil
	}
}

func entryBytes(l *raft.Log) int { return entryOverhead + len(l.Data) + len(l.Extensions) }
