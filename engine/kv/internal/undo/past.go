// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"iter"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// A Query selects the keys of a span, except for those with certain prefixes, at a time.
type Query struct {
	Span   Span
	Except []string
	At     uint64
	// Changes asks for every change since At, for which the state that a sweep gives is no substitute.
	Changes bool
}

func (q *Query) omits(s Span) bool {
	return slices.ContainsFunc(q.Except, func(prefix string) bool { return Span{prefix, true}.Contains(s) })
}

// A Pace is called for each small step of a long computation. If it returns false, the computation stops, and its result must
// be discarded.
type Pace func() bool

func recordsAfter(records []*Record, at uint64) []*Record {
	return records[sort.Search(len(records), func(i int) bool { return records[i].Time > at }):]
}

// After returns the records of a span that follow a time, oldest first.
func (l *Log) After(span Span, at uint64, pace Pace) []*Record {
	return l.collect(span, pace, func(n *node) ([]*Record, bool) { return recordsAfter(n.records, at), n.newest > at })
}

// Select is After for the records that keep accepts. It sees the record of a batch, and not those for which that stands.
func (l *Log) Select(span Span, at uint64, pace Pace, keep func(*Record) bool) []*Record {
	var kept []*Record
	return l.collect(span, pace, func(n *node) ([]*Record, bool) {
		kept = kept[:0]
		for _, r := range recordsAfter(n.records, at) {
			if pace() && keep(r) {
				kept = append(kept, r)
			}
		}
		return kept, n.newest > at
	})
}

// collect returns the records of a span that choose selects, oldest first. choose also reports whether to enter a node's children.
func (l *Log) collect(span Span, pace Pace, choose func(*node) ([]*Record, bool)) []*Record {
	var all []*Record
	for _, t := range l.trees() {
		t.root.walk(span, func(n *node) bool {
			chosen, enter := choose(n)
			for _, r := range chosen {
				for one := range r.in(span) {
					if !pace() {
						return false
					}
					all = append(all, one)
				}
			}
			return enter && pace()
		})
	}
	slices.SortFunc(all, compareRecords)
	return all
}

// A Cause is why records are missing.
type Cause byte

// The causes.
const (
	NotStarted Cause = iota + 1 // the time precedes Log.Start
	Evicted
	Purged
	Excluded
)

// Never is the end of a gap that has no end.
const Never = math.MaxUint64

// A Gap is a span whose state is unknown from the time of a query until a later one.
type Gap struct {
	Span  Span
	Cause Cause
	Until uint64
}

// Gaps returns what keeps the log from answering a query exactly. Every span in the result is within that of the query.
func (l *Log) Gaps(q Query) []Gap {
	var gaps []Gap
	note := func(span Span, cause Cause, until uint64) {
		if until > q.At && span.overlaps(q.Span) && !q.omits(span.Narrower(q.Span)) {
			gaps = append(gaps, Gap{span.Narrower(q.Span), cause, until})
		}
	}
	sweeps := map[string][]*Record{}
	for _, t := range l.trees() {
		t.root.walk(q.Span, func(n *node) bool {
			note(n.span, Evicted, n.lost)
			if t != &l.deletions {
				return n.newest > q.At
			}
			for _, r := range recordsAfter(n.records, q.At) {
				switch {
				case r.Sweep == nil, q.Changes:
				case r.Sweep.Omitted:
					note(r.Span(), Evicted, r.Time)
				case !r.Action.batched():
					sweeps[string(r.Key)] = append(sweeps[string(r.Key)], r)
				}
			}
			return n.newest > q.At
		})
	}
	for i := range gaps {
		gaps[i].shorten(sweeps)
	}
	gaps = slices.DeleteFunc(gaps, func(g Gap) bool { return g.Until <= q.At })

	note(q.Span, NotStarted, l.start)
	for _, prefix := range l.policy.Exclude {
		note(Span{prefix, true}, Excluded, Never)
	}
	for _, h := range l.holes {
		note(h.span, Purged, h.until)
	}
	return gaps
}

// shorten ends the gap where a sweep starts to give the state of its keys. sweeps has the complete ones after the time of the
// query, by prefix and oldest first.
func (g *Gap) shorten(sweeps map[string][]*Record) {
	for end := range len(g.Span.Key) + 1 {
		if later := sweeps[g.Span.Key[:end]]; later != nil && later[0].Sweep.Since < later[0].Time {
			g.Until = min(g.Until, later[0].Sweep.Since)
		}
	}
}

// Earliest returns the first time, from that of a query on, for which the query has no gap. It may be Never.
func (l *Log) Earliest(q Query, pace Pace) uint64 {
	for q.At != Never && pace() {
		gaps := l.Gaps(q)
		if len(gaps) == 0 {
			break
		}
		for _, g := range gaps {
			q.At = max(q.At, g.Until)
		}
	}
	return q.At
}

// A Past is a key at the time of a query. Version is nil if the key did not exist.
type Past struct {
	Key     string
	Version *Version
}

// Undo returns, in order, the keys that may have changed since the time of a query, which must have no gaps. current has the
// current keys.
func (l *Log) Undo(q Query, current *btree.Tree, pace Pace) []Past {
	u := undoing{query: &q, decided: map[string]struct{}{}}
	for _, r := range l.After(q.Span, q.At, pace) {
		if !pace() {
			return nil
		}
		if r.Sweep == nil {
			u.decide(r.Key, r.Before())
			continue
		}
		span := r.Span().Narrower(q.Span)
		if u.swept(r.Key) {
			continue
		}
		for key, version := range sweptKeys(r.Sweep, span, current) {
			if !pace() {
				return nil
			}
			u.decide(key, version)
		}
		if span == q.Span {
			break
		}
		u.sweeps.Put(btree.Item{Key: r.Key})
	}
	slices.SortFunc(u.past, func(a, b Past) int { return strings.Compare(a.Key, b.Key) })
	return u.past
}

// Before returns the version that a record of one key has replaced, or nil.
func (r *Record) Before() *Version {
	if !r.Existed {
		return nil
	}
	return &r.Version
}

// sweptKeys returns the keys that a sweep has in a span, and then the current ones without a version.
func sweptKeys(s *Sweep, span Span, current *btree.Tree) iter.Seq2[[]byte, *Version] {
	return func(yield func([]byte, *Version) bool) {
		versions := s.In(span)
		for i := range versions {
			if !yield(versions[i].Key, &versions[i]) {
				return
			}
		}
		for it := range current.Under([]byte(span.Key)) {
			if !span.Has(it.Key) || !yield(it.Key, nil) {
				return
			}
		}
	}
}

// An undoing collects the state of each key before its first change.
type undoing struct {
	query   *Query
	past    []Past
	decided map[string]struct{}
	sweeps  btree.Tree // the prefixes under which all keys are decided
}

func (u *undoing) swept(key []byte) bool {
	for range u.sweeps.PrefixesOf(key) {
		return true
	}
	return false
}

func (u *undoing) decide(key []byte, v *Version) {
	if _, done := u.decided[string(key)]; done || u.swept(key) {
		return
	}
	name := string(key)
	u.decided[name] = struct{}{}
	if !u.query.omits(Span{Key: name}) {
		u.past = append(u.past, Past{name, v})
	}
}
