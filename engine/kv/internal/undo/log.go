// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package undo holds the history of keys: for each change, what it replaced. The state at an earlier time is the current one
// with the later changes undone. The package has no clock, and its times are microseconds since 1970.
//
// # Guarantees
//
//   - Logs that received the same calls are equal, also if one was encoded and decoded in between.
//   - A log stays within its Policy. It knows where and until when it has lost records, so the past that it returns is either
//     exact or has a Gap.
//   - Writes cannot displace deletions that take up to seven eighths of the limit, because each kind has its own tree.
//   - Within a tree, a prefix loses records only while it weighs more than half as much as its heaviest sibling.
package undo

import (
	"slices"
)

const (
	// maxHoles limits how many purges are remembered one by one.
	maxHoles = 256
	// Recent writes are sorted into their tree when they have recentBytes, or 1/recentShare of the limit.
	recentBytes, recentShare = 512 << 10, 64
)

// A Policy limits a log.
type Policy struct {
	// MaxBytes limits the log, and Room the sum of the log and the current keys.
	MaxBytes, Room int64
	// Exclude has the prefixes whose keys are not recorded.
	Exclude []string
}

// A Log is the history of one partition. A published log is immutable: Next returns the copy to modify.
type Log struct {
	policy Policy
	start  uint64 // every change after this time was recorded
	clock  uint64 // the time of the latest change, and at least start
	holes  []hole // oldest first; copies share the array

	writes, deletions tree
	// recent is one leaf with the latest writes. They enter their tree together, and so share the copies of its nodes.
	recent tree
}

// A hole is a span whose records until a time were purged.
type hole struct {
	span  Span
	until uint64
}

// New returns a log that starts at a time.
func New(p Policy, now uint64) *Log { return &Log{policy: p, start: now, clock: now} }

// Next returns a copy that may be modified. It must be called on the newest copy.
func (l *Log) Next() *Log {
	next := *l
	next.writes.freeze()
	next.deletions.freeze()
	next.recent.freeze()
	return &next
}

func (l *Log) trees() [3]*tree { return [...]*tree{&l.writes, &l.deletions, &l.recent} }

// Policy returns the limits, which must not be modified.
func (l *Log) Policy() Policy { return l.policy }

// Start returns the time before which the log knows nothing.
func (l *Log) Start() uint64 { return l.start }

// Clock returns the time of the latest change.
func (l *Log) Clock() uint64 { return l.clock }

// Oldest returns the time of the first record, or 0.
func (l *Log) Oldest() uint64 {
	return earlier(earlier(l.writes.oldest(), l.deletions.oldest()), l.recent.oldest())
}

// Bytes estimates the memory of the records.
func (l *Log) Bytes() int64 { return l.writes.bytes() + l.deletions.bytes() + l.recent.bytes() }

// Limit returns how large the log may be next to keys of a size.
func (l *Log) Limit(live int64) int64 { return max(min(l.policy.MaxBytes, l.policy.Room-live), 0) }

// Excludes reports whether the changes of a key must not be recorded.
func (l *Log) Excludes(key []byte) bool {
	for _, prefix := range l.policy.Exclude {
		if (Span{prefix, true}).Has(key) {
			return true
		}
	}
	return false
}

// Tick returns the time for the next command. Each command gets its own, even if now has moved backwards.
func (l *Log) Tick(now uint64) uint64 {
	l.clock = max(l.clock+1, now)
	return l.clock
}

// Add takes a record with the time of the last Tick. live is the size of the current keys. The caller must call Trim.
func (l *Log) Add(r *Record, live int64) {
	if s := r.Sweep; s != nil {
		s.Since = l.lastChange(r.Span())
		s.measure()
		if !l.Keeps(r.Action, r.bytes(), live) {
			r.Sweep = &Sweep{Since: s.Since, Omitted: true}
			if r.Action.batched() { // Gaps looks for omitted keys among the deletions
				r.Action = RestoreMany
			}
		}
	}
	if r.Action.Deletes() {
		l.deletions.root = l.deletions.add(l.deletions.root, r)
		return
	}
	if l.recent.root == nil {
		l.recent.root = &node{span: Span{Prefix: true}, mixed: true}
		l.recent.root.summarize()
	}
	n := l.recent.own(l.recent.root)
	n.count(r)
	n.records = append(n.records, r)
	n.bytes += r.bytes()
	l.recent.root = n
}

// Keeps reports whether the record of a prefix keeps its keys. A larger one would displace all others, and then be evicted itself.
func (l *Log) Keeps(a Action, bytes, live int64) bool {
	return bytes <= deletionsShare(l.Limit(live)) && (a.Deletes() || bytes <= l.writesShare())
}

// sortRecent moves the recent writes to their tree.
func (l *Log) sortRecent() {
	for _, r := range l.recent.root.records {
		l.writes.root = l.writes.add(l.writes.root, r)
	}
	l.recent.root = nil
}

func deletionsShare(limit int64) int64 { return limit - limit/8 }

func (l *Log) writesShare() int64 { return l.policy.MaxBytes / 4 }

// Exceeds reports whether Trim is certain to evict some of the records of one command, given the MinBytes of its writes and of its
// deletions. Smaller commands can lose records too, depending on what else the log holds.
func (l *Log) Exceeds(writes, deletions, live int64) bool {
	return writes > l.writesShare() || writes+deletions > l.Limit(live)
}

// lastChange returns a time after which no key of a span has changed.
func (l *Log) lastChange(span Span) (last uint64) {
	for _, t := range l.trees() {
		t.root.walk(span, func(n *node) bool {
			if !n.mixed || span.Contains(n.span) {
				last = max(last, n.newest)
				return false
			}
			last = max(last, n.lost)
			for _, r := range n.records {
				if r.touches(span) {
					last = max(last, r.Time)
				}
			}
			return true
		})
	}
	return last
}

// Trim evicts records until the log fits next to keys of a size. Writes get about a quarter of MaxBytes at most, so that constant
// overwrites do not keep the memory occupied.
func (l *Log) Trim(live int64) {
	limit := l.Limit(live)
	if l.recent.bytes() > min(recentBytes, limit/recentShare) {
		l.sortRecent()
	}
	for {
		t, excess := &l.writes, l.writes.bytes()-l.writesShare()
		if excess <= 0 || t.oldest() == 0 {
			excess = l.Bytes() - limit
			if over := l.deletions.bytes() - deletionsShare(limit); over > 0 && l.deletions.oldest() > 0 {
				t, excess = &l.deletions, min(excess, over)
			} else if t.oldest() == 0 {
				t = &l.deletions
			}
		}
		if excess <= 0 || t.oldest() == 0 {
			return
		}
		t.root = t.evict(t.root, excess)
	}
}

// SetPolicy changes the limits. Keys that become excluded are purged, and those that no longer are have a history from now on.
// The caller must call Trim.
func (l *Log) SetPolicy(p Policy, now uint64) {
	for _, prefix := range slices.Concat(l.policy.Exclude, p.Exclude) {
		if slices.Contains(l.policy.Exclude, prefix) != slices.Contains(p.Exclude, prefix) {
			l.Purge(Span{prefix, true}, now)
		}
	}
	l.policy = p
}

// Purge removes all records and values of a span.
func (l *Log) Purge(span Span, now uint64) {
	overlaps := func(n *node) bool { return span.overlaps(n.span) }
	for _, t := range l.trees() {
		t.root = t.rewrite(t.root, overlaps, func(n *node) { n.records = without(n.records, span) })
	}
	l.holes = slices.DeleteFunc(slices.Clone(l.holes), func(h hole) bool { return span.Contains(h.span) })
	l.holes = append(l.holes, hole{span, l.Tick(now)})
	if len(l.holes) > maxHoles {
		l.start, l.holes = max(l.start, l.holes[0].until), l.holes[1:]
	}
}

func without(records []*Record, span Span) (kept []*Record) {
	for _, r := range records {
		switch {
		case span.Contains(r.Span()):
		case r.Sweep != nil && (len(r.Sweep.In(span)) > 0 || r.Sweep.Batch.Has(span.Key)):
			next, sweep := *r, *r.Sweep
			sweep.Keys = slices.Clone(slices.DeleteFunc(slices.Clone(sweep.Keys), func(v Version) bool { return span.Has(v.Key) }))
			sweep.Batch.Remove(span)
			sweep.measure()
			next.Sweep = &sweep
			kept = append(kept, &next)
		default:
			kept = append(kept, r)
		}
	}
	return kept
}

// Expire removes all records up to a time. It skips subtrees that have only later ones, because writes wait for it.
func (l *Log) Expire(until uint64) {
	l.start = max(l.start, until)
	l.clock = max(l.clock, until)
	l.holes = slices.DeleteFunc(slices.Clone(l.holes), func(h hole) bool { return h.until <= until })
	due := func(n *node) bool { return n.oldest <= until }
	for _, t := range l.trees() {
		t.root = t.rewrite(t.root, due, func(n *node) {
			if n.lost <= until {
				n.lost = 0
			}
			if kept := recordsAfter(n.records, until); len(kept) < len(n.records) {
				n.records = append([]*Record(nil), kept...)
			}
		})
	}
}
