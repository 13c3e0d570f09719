// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"iter"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
)

// A History is the history of the keys of one state. It is immutable and safe for concurrent use. Unless Enabled is true, all
// other methods return zero values.
type History struct{ v *state }

// History returns the history at the last applied entry.
func (m *StateMachine) History() History { return History{m.state.Load()} }

// History returns the history of the same state.
func (k Keyspace) History() History { return History(k) }

// Enabled reports whether changes are recorded.
func (h History) Enabled() bool { return h.v.history != nil }

// Index returns the partition's index.
func (h History) Index() uint64 { return h.v.index }

// Policy returns the limits.
func (h History) Policy() HistoryPolicy {
	if !h.Enabled() {
		return HistoryPolicy{}
	}
	return HistoryPolicy(h.v.history.Policy())
}

// HistoryUsage describes the extent of a history.
type HistoryUsage struct {
	// Bytes estimates its memory, which StateMachine.Bytes does not include. Limit is how much it may use now.
	Bytes, Limit int64
	// Start is the time before which no state is known, and Clock is no earlier than any change. Oldest is the time of the first
	// change that it has, or zero.
	Start, Clock, Oldest time.Time
}

// Usage returns the extent of the history.
func (h History) Usage() HistoryUsage {
	l := h.v.history
	if l == nil {
		return HistoryUsage{}
	}
	u := HistoryUsage{Bytes: l.Bytes(), Limit: l.Limit(h.v.bytes), Start: timeOf(l.Start()), Clock: timeOf(l.Clock())}
	if oldest := l.Oldest(); oldest > 0 {
		u.Oldest = timeOf(oldest)
	}
	return u
}

// Excludes reports whether no key of a span is recorded.
func (h History) Excludes(keys KeySpan) bool {
	return h.Enabled() && h.v.history.Excludes([]byte(keys.Key))
}

// An Action is what changed a key.
type Action = undo.Action

// The actions.
const (
	ActionSet            = undo.Set
	ActionLock           = undo.Lock
	ActionUnlock         = undo.Unlock
	ActionSessionRelease = undo.SessionRelease
	ActionRestoreSet     = undo.RestoreSet
	ActionDelete         = undo.Delete
	ActionSessionDelete  = undo.SessionDelete
	ActionRestoreDelete  = undo.RestoreDelete
	ActionDeleteTree     = undo.DeleteTree
	ActionSwitch         = undo.Switch
	// ActionRestoreMany is a restore or an undo under a prefix that was too large for the history.
	ActionRestoreMany = undo.RestoreMany
)

// A Version is a key as it was at some time. Its memory is shared with the state, and must not be modified.
type Version = undo.Version

// A Pace is called for each small step of a long read. If it returns false, the read stops, and its result must be discarded.
type Pace = undo.Pace

// A Revision is one change in a history.
type Revision struct {
	// Keys is the key that changed, or the prefix of ActionDeleteTree or ActionSwitch.
	Keys   KeySpan
	Action Action
	// Time is unique to a command. Seq orders the changes of one command.
	Time   time.Time
	Seq    uint32
	Index  uint64
	Author Author
	// Removed is how many of the requested keys a change of a prefix has removed, or -1 if that is no longer known.
	Removed int
	// Before and After are set only in the history of one key. They are nil if the key did not exist, or if the history no longer
	// has that version.
	Before, After *Version
}

// Revisions returns the changes of keys, newest first.
func (h History) Revisions(keys KeySpan, pace Pace) iter.Seq[Revision] {
	return func(yield func(Revision) bool) {
		if !h.Enabled() {
			return
		}
		var next *Version // what the previous record in this order has replaced
		if it, exists := h.v.tree.Get([]byte(keys.Key)); exists {
			next = new(h.v.version(it))
		}
		for _, r := range slices.Backward(h.v.history.After(keys, 0, pace)) {
			one := Revision{Keys: r.Span(), Action: r.Action, Time: timeOf(r.Time), Seq: r.Seq, Index: r.Index, Author: *r.Author}
			before := r.Before()
			if r.Sweep != nil {
				removed := r.Sweep.In(keys)
				one.Removed = len(removed)
				if r.Sweep.Omitted {
					one.Removed = -1
				} else if len(removed) > 0 {
					before = &removed[0]
				}
			}
			if !keys.Prefix {
				writes := !r.Action.Deletes() || r.Action == ActionSwitch
				if writes && next != nil && next.Modify == r.Index { // otherwise a record in between is lost
					one.After = next
				}
				one.Before, next = before, before
			}
			missed := r.Sweep != nil && one.Removed == 0 && one.After == nil && (r.Action == ActionDeleteTree || !keys.Prefix)
			if !pace() || !missed && !yield(one) {
				return
			}
		}
	}
}

// VersionAt returns a key as it was at a time, or nil if it did not exist. ok is false if the history is disabled or has a gap.
func (h History) VersionAt(key string, at time.Time, pace Pace) (_ *Version, ok bool) {
	q := undo.Query{Span: KeySpan{Key: key}, At: micros(at)}
	if !h.Enabled() || len(h.v.history.Gaps(q)) > 0 {
		return nil, false
	}
	if changed := h.v.history.Undo(q, &h.v.tree, pace); len(changed) > 0 {
		return changed[0].Version, true
	}
	if it, exists := h.v.tree.Get([]byte(key)); exists {
		return new(h.v.version(it)), true
	}
	return nil, true
}

// Missing returns where the Revisions of keys may lack changes since the start of the history.
func (h History) Missing(keys KeySpan) (gaps []Gap) {
	if !h.Enabled() {
		return nil
	}
	for _, g := range h.v.history.Gaps(undo.Query{Span: keys, At: h.v.history.Start(), Changes: true}) {
		gaps = append(gaps, Gap{g.Span, g.Cause})
	}
	return gaps
}
