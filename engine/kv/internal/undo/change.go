// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import "sort"

func recordsBetween(records []*Record, first, last uint64) []*Record {
	records = records[sort.Search(len(records), func(i int) bool { return records[i].Index >= first }):]
	return records[:sort.Search(len(records), func(i int) bool { return records[i].Index > last })]
}

// Between returns the records of a span whose indexes are in a closed range, oldest first.
func (l *Log) Between(span Span, first, last uint64, pace Pace) []*Record {
	return l.collect(span, pace, func(n *node) ([]*Record, bool) { return recordsBetween(n.records, first, last), true })
}

// Replaced returns the version that the command with an index has written to a key, if a later record has it. Otherwise it
// returns nil.
func (l *Log) Replaced(key string, index uint64, pace Pace) (found *Version) {
	span := Span{Key: key}
	for _, t := range l.trees() {
		t.root.walk(span, func(n *node) bool {
			if v := firstVersion(recordsBetween(n.records, index+1, Never), span, pace); v != nil && v.Modify == index {
				found = v
			}
			return found == nil
		})
	}
	return found
}

// firstVersion returns the first version of one key in some records, or nil.
func firstVersion(records []*Record, key Span, pace Pace) *Version {
	for i := 0; i < len(records) && pace(); i++ {
		for r := range records[i].in(key) {
			if r.Sweep == nil && r.Existed {
				return &r.Version
			}
			if r.Sweep != nil && len(r.Sweep.In(key)) > 0 {
				return &r.Sweep.In(key)[0]
			}
		}
	}
	return nil
}

// At returns one of the records with an index, or nil.
func (l *Log) At(index uint64, pace Pace) (found *Record) {
	for _, t := range l.trees() {
		t.root.walk(Span{Prefix: true}, func(n *node) bool {
			if records := recordsBetween(n.records, index, index); len(records) > 0 {
				found = records[0]
			}
			return found == nil && pace()
		})
	}
	return found
}

// DeletedAfter reports whether a record after an index has deleted a key, or has omitted its keys and may have.
func (l *Log) DeletedAfter(key string, index uint64) (deleted bool) {
	span := Span{Key: key}
	l.deletions.root.walk(span, func(n *node) bool {
		for _, r := range recordsBetween(n.records, index+1, Never) {
			for one := range r.in(span) {
				deleted = deleted || one.Action != DeleteTree || one.Sweep.Omitted || len(one.Sweep.In(span)) > 0
			}
		}
		return !deleted
	})
	return deleted
}

// LostDeletions returns the parts of a span in which deletions after a time may have been evicted.
func (l *Log) LostDeletions(span Span, at uint64) (lost []Span) {
	l.deletions.root.walk(span, func(n *node) bool {
		if n.lost > at {
			lost = append(lost, n.span.Narrower(span))
			return false
		}
		return n.newest > at
	})
	return lost
}

// HasLatest reports whether the log has kept everything that it was given since the last Tick.
func (l *Log) HasLatest() bool {
	for _, g := range l.Gaps(Query{Span: Span{Prefix: true}, At: l.clock - 1}) {
		if g.Cause == Evicted {
			return false
		}
	}
	return true
}

// DeleteRecorded removes the indexes from a set that have a record with the earlier state of a key.
func (l *Log) DeleteRecorded(indexes map[uint64]bool, pace Pace) {
	all := Span{Prefix: true}
	for _, t := range l.trees() {
		t.root.walk(all, func(n *node) bool {
			for i := 0; i < len(n.records) && len(indexes) > 0 && pace(); i++ {
				r := n.records[i]
				if r.Sweep == nil || r.Sweep.Batch.Has("") || len(r.Sweep.In(all)) > 0 {
					delete(indexes, r.Index)
				}
			}
			return len(indexes) > 0 && pace()
		})
	}
}
