// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// From level 14, a partition can record what each change of a key has replaced (package undo). Everything that this needs is in
// the partition's own log:
//
//   - The limits come from OpHistory, with which the leader passes on the cluster's settings and its own free memory.
//   - The time comes from the header of the log entry, and is the leader's.
//   - The author is a field of the command.
//
// A txn only collects records. They enter the history after their command, so trials and failed transactions leave no trace.

// A KeySpan is one key, or all keys with a prefix.
type KeySpan = undo.Span

// A HistoryPolicy limits the history of a partition. The zero value disables it.
type HistoryPolicy undo.Policy

// Equal reports whether two policies are the same.
func (p HistoryPolicy) Equal(o HistoryPolicy) bool {
	return p.MaxBytes == o.MaxBytes && p.Room == o.Room && slices.Equal(p.Exclude, o.Exclude)
}

// SetHistory returns the command that gives a partition a policy at the time now, and removes its history up to expired.
// Disabling the history deletes it.
func SetHistory(p HistoryPolicy, now, expired time.Time) Command {
	return Command{Op: OpHistory, Value: undo.Policy(p).Append(nil), Index: micros(now), Flags: micros(expired)}
}

// PurgeHistory returns the command that removes the history of keys.
func PurgeHistory(keys KeySpan) Command {
	return Command{Op: OpPurge, Key: keys.Key, Flags: flagsOfSpan(keys)}
}

// flagPrefix in the Flags of OpPurge and OpRestoreKeys means that the Key is a prefix.
const flagPrefix = 1

func flagsOfSpan(keys KeySpan) uint64 {
	if keys.Prefix {
		return flagPrefix
	}
	return 0
}

// Span returns the keys of an OpPurge or an OpRestoreKeys.
func (c *Command) Span() KeySpan { return KeySpan{Key: c.Key, Prefix: c.Flags&flagPrefix != 0} }

func (f *frame) span() KeySpan { return KeySpan{Key: string(f.key), Prefix: f.flags&flagPrefix != 0} }

// micros returns a time as the history stores it. It is 0 for any time before 1970.
func micros(t time.Time) uint64 { return uint64(max(t.UnixMicro(), 0)) }

func timeOf(micros uint64) time.Time { return time.UnixMicro(int64(min(micros, math.MaxInt64))).UTC() }

func checkHistoryPolicy(value []byte) error {
	r := wire.Reader{Rest: value}
	undo.ReadPolicy(&r)
	if r.Failed || len(r.Rest) > 0 {
		return fmt.Errorf("%w: malformed policy of the history", ErrCorrupt)
	}
	return nil
}

// setHistory applies OpHistory.
func (t *txn) setHistory(f *frame, _ *Result) {
	p := undo.ReadPolicy(&wire.Reader{Rest: f.value})
	switch {
	case p.MaxBytes == 0:
		t.history = nil
	case t.history == nil:
		t.history, t.ownsHistory = undo.New(p, f.index), true
	default:
		history := t.ownHistory()
		history.SetPolicy(p, f.index)
		if f.flags > 0 {
			history.Expire(f.flags)
		}
		history.Trim(t.bytes)
	}
}

// purge applies OpPurge.
func (t *txn) purge(f *frame, _ *Result) {
	if t.history != nil {
		t.ownHistory().Purge(f.span(), t.now)
		t.changed = t.index // a follower that serves a read must wait for this command
	}
}

// ownHistory returns the history for modification. It must not be called in a trial.
func (t *txn) ownHistory() *undo.Log {
	if !t.ownsHistory {
		t.history, t.ownsHistory = t.history.Next(), true
	}
	return t.history
}

// record notes a change of one key, before it is made. old is the key's item if it exists. The history must be enabled.
func (t *txn) record(action undo.Action, key []byte, old btree.Item, existed bool) {
	if t.history.Excludes(key) {
		return
	}
	r := &undo.Record{Action: action, Existed: existed}
	if existed {
		r.Version = t.version(old)
	} else {
		r.Key = bytes.Clone(key)
	}
	switch action { // these have already changed the lock
	case undo.Lock:
		r.Locked = false
	case undo.Unlock, undo.SessionRelease, undo.SessionDelete:
		r.Locked = true
	}
	t.recorded = append(t.recorded, r)
}

// recordSweep notes the removal of all keys with a prefix, before it is made. They are n keys of the given size.
func (t *txn) recordSweep(action undo.Action, prefix []byte, n, size int64) {
	if t.history == nil || t.history.Excludes(prefix) {
		return
	}
	sweep := &undo.Sweep{Omitted: size > t.history.Policy().MaxBytes}
	if !sweep.Omitted {
		sweep.Keys = make([]undo.Version, 0, n)
		for it := range t.tree.Under(prefix) {
			if !t.history.Excludes(it.Key) {
				sweep.Keys = append(sweep.Keys, t.version(it))
			}
		}
		if len(sweep.Keys) < cap(sweep.Keys) {
			sweep.Keys = slices.Clone(sweep.Keys)
		}
	}
	t.recorded = append(t.recorded, &undo.Record{Action: action, Version: undo.Version{Key: bytes.Clone(prefix)}, Sweep: sweep})
}

// version returns a current key as the history holds it. It shares the item's memory.
func (v *state) version(it btree.Item) undo.Version {
	return undo.Version{Key: it.Key, Value: it.Value, Flags: it.Flags, Modify: v.of(it.Modify), Locked: v.holder(it.Key) != nil}
}

// addToHistory moves the records of the command just applied to the history, which must be enabled.
func (m *StateMachine) addToHistory(t *txn, f *frame) {
	if len(t.recorded) == 0 {
		if t.history.Bytes() > t.history.Limit(t.bytes) { // excluded keys have grown
			t.ownHistory().Trim(t.bytes)
		}
		return
	}
	history := t.ownHistory()
	at, author := history.Tick(t.now), m.authors.of(t, f)
	for i, r := range t.recorded {
		r.Time, r.Index, r.Seq, r.Author = at, t.index, uint32(i), author
		history.Add(r, t.bytes)
	}
	history.Trim(t.bytes)
	t.recorded = t.recorded[:0]
}
