// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
)

// An undo returns a key to its state before a change only if the key is as the change has left it. The history may have lost any
// record, so that is confirmed with the key's index, with its tombstone, or with the version that the next change has replaced.

// The errors of PlanUndo.
var (
	// ErrNoChange means that the change ends in the future, or that neither the history nor the keys have a trace of it.
	ErrNoChange = errors.New("no such change")
	// ErrSnapshotChange means that the change is the restore of a snapshot.
	ErrSnapshotChange = errors.New("the change has restored a snapshot")
)

// A touch is what one record has done to one key.
type touch struct {
	version *Version // it has only the key unless that existed
	record  *undo.Record
}

func (t touch) before() *Version {
	if t.record.Sweep == nil {
		return t.record.Before()
	}
	return t.version
}

// follows reports whether t has replaced what an earlier touch left.
func (t touch) follows(earlier touch) bool { return earlier.left(t.before()) }

// left reports whether a state of the key, which is nil if it does not exist, is the result of t.
func (t touch) left(v *Version) bool {
	if t.record.Action.Deletes() {
		return v == nil
	}
	return v != nil && v.Modify == t.record.Index
}

// ofSession reports whether a session was involved in the touch.
func (t touch) ofSession() bool { return ofSession(t.version) || t.record.Action == undo.Lock }

// remains reports whether a key is as t has left it, given the later touches and its current state. It may have been changed in
// between, as by a second mistake and its undo. But a key that a client has deleted since stays deleted, and one that a
// session has used since is not touched.
func (t touch) remains(later []touch, current *Version) bool {
	switch {
	case len(later) == 0:
		return t.left(current)
	case !later[0].follows(t), slices.ContainsFunc(later, touch.ofSession):
		return false
	case current == nil && later[len(later)-1].record.Action != undo.RestoreDelete:
		return false
	}
	return sameContent(later[0].before(), current)
}

// An undoPlanner plans one undo.
type undoPlanner struct {
	Plan
	v      *state
	change api.ChangeID
	keys   KeySpan
	pace   Pace

	first   *undo.Record // a record of the first command, or nil
	touches []touch      // by key, and then oldest first
	// explained has the tombstones of the recursive deletions in the range of the change that have a record.
	explained map[tombstone]bool
	// unknown has the prefixes under which the history may lack later deletions. They start with a byte, because one may be empty.
	unknown btree.Tree
}

// PlanUndo plans the undo of the part of a change that is within keys. Without a history, the plan has only Unrecorded.
func (h History) PlanUndo(change api.ChangeID, keys KeySpan, pace Pace) (Plan, error) {
	if change.IsZero() || change.Last > h.Index() {
		return Plan{}, ErrNoChange
	}
	p := undoPlanner{v: h.v, change: change, keys: keys, pace: pace, explained: map[tombstone]bool{}}
	if h.Enabled() {
		p.first = h.v.history.At(change.First, pace)
	}
	if p.first != nil {
		if p.first.Action == undo.Switch {
			return Plan{}, ErrSnapshotChange
		}
		p.At = timeOf(p.first.Time)
		p.collect()
	} else if h.Enabled() {
		for _, r := range h.v.history.Between(keys, change.First, change.Last, pace) {
			p.add(r, keys)
		}
	}
	p.decideAll()
	p.findUnrecorded()
	if p.first == nil && len(p.Unrecorded) == 0 {
		return Plan{}, ErrNoChange
	}
	if h.Enabled() {
		p.skipDeletedSince()
	}
	p.Index, p.Final = h.Index(), h.TooLargeToUndo(p.Differences)
	return p.Plan, nil
}

func (p *undoPlanner) inRange(index uint64) bool {
	return p.change.First <= index && index <= p.change.Last
}

func (p *undoPlanner) owns(r *undo.Record) bool {
	return p.first != nil && isPartOf(p.change, p.first, r)
}

// isPartOf reports whether a record belongs to a change. first is a record of the change's writer.
func isPartOf(change api.ChangeID, first, r *undo.Record) bool {
	if r.Action == undo.Switch || change.Deletions && r.Action != undo.Delete {
		return false
	}
	if r.Index < change.First || r.Index > change.Last {
		return false
	}
	if change.AllRuns {
		return first.Author.Client() == r.Author.Client()
	}
	return first.Author.Writer() == r.Author.Writer()
}

// collect finds the touches in the range of the change, and the later ones of its keys.
func (p *undoPlanner) collect() {
	log := p.v.history
	var shared []byte // a prefix of all its keys
	found := false
	for _, r := range log.Between(p.keys, p.change.First, p.change.Last, p.pace) {
		p.add(r, p.keys)
		if !p.owns(r) {
			continue
		}
		if !found {
			shared, found = r.Key, true
		}
		shared = commonPrefix(shared, r.Key)
		if r.Sweep != nil {
			p.findOmitted(r)
		}
	}
	if p.first.Action >= undo.RestoreWrites && overlap(p.first.Span(), p.keys) { // Between has returned its single keys
		p.findOmitted(p.first)
	}
	if !found {
		return
	}
	span := p.keys.Narrower(KeySpan{Key: string(shared), Prefix: true})
	for _, r := range log.Between(span, p.change.Last+1, undo.Never, p.pace) {
		p.add(r, span)
	}
	for _, lost := range log.LostDeletions(span, p.first.Time-1) {
		p.markUnknown(lost)
	}
}

func overlap(a, b KeySpan) bool { return a.Contains(b) || b.Contains(a) }

func (p *undoPlanner) add(r *undo.Record, span KeySpan) {
	if r.Sweep == nil {
		p.touches = append(p.touches, touch{&r.Version, r})
		return
	}
	p.explained[tombstone{string(r.Key), r.Index}] = true
	if r.Sweep.Omitted || r.Action == undo.Switch {
		p.markUnknown(r.Span())
	}
	versions := r.Sweep.In(span)
	p.touches = slices.Grow(p.touches, len(versions))
	for i := 0; i < len(versions) && p.pace(); i++ {
		p.touches = append(p.touches, touch{&versions[i], r})
	}
}

func (p *undoPlanner) markUnknown(keys KeySpan) {
	p.unknown.Put(btree.Item{Key: []byte("/" + keys.Key), Modify: 1})
}

// findOmitted notes the keys that the record of a prefix lacks.
func (p *undoPlanner) findOmitted(r *undo.Record) {
	span := r.Span().Narrower(p.keys)
	if r.Sweep.Omitted {
		p.Unrecorded = append(p.Unrecorded, span)
		return
	}
	for _, g := range p.v.history.Gaps(undo.Query{Span: span, At: r.Time - 1, Changes: true}) {
		if g.Cause == undo.Purged || g.Cause == undo.Excluded {
			p.Unrecorded = append(p.Unrecorded, g.Span)
		}
	}
}

func (p *undoPlanner) decideAll() {
	slices.SortFunc(p.touches, func(a, b touch) int {
		if !p.pace() {
			return 0
		}
		return cmp.Or(bytes.Compare(a.version.Key, b.version.Key), cmp.Compare(a.record.Index, b.record.Index), cmp.Compare(a.record.Seq, b.record.Seq))
	})
	p.Differences = make([]Difference, 0, len(p.touches))
	for rest := p.touches; len(rest) > 0 && p.pace(); {
		n := 1
		for n < len(rest) && bytes.Equal(rest[n].version.Key, rest[0].version.Key) {
			n++
		}
		p.decide(rest[:n])
		rest = rest[n:]
	}
}

// decide plans one key. If another writer has changed it in between, only the later writes of the change are undone.
func (p *undoPlanner) decide(all []touch) {
	if p.first == nil { // any token may have made the change
		p.Skips = append(p.Skips, api.KVSkip{Key: string(all[0].version.Key), Reason: api.KVSkipUncertain})
		return
	}
	last := len(all) - 1
	for last >= 0 && !p.owns(all[last].record) {
		last--
	}
	if last < 0 {
		return
	}
	first := last
	for first > 0 && p.owns(all[first-1].record) && all[first].follows(all[first-1]) {
		first--
	}
	key := all[0].version.Key
	d := Difference{Key: string(key), Past: all[first].before()}
	if it, exists := p.v.tree.Get(key); exists {
		d.Current = new(p.v.version(it))
	}
	switch {
	case !p.change.Deletions && p.lostEarlierWrite(all[:first], d.Past):
		p.Unrecorded = append(p.Unrecorded, KeySpan{Key: d.Key})
	case sameContent(d.Current, d.Past):
		p.Unchanged++
	case slices.ContainsFunc(all[first:last+1], touch.ofSession), ofSession(d.Current):
		p.Skips = append(p.Skips, api.KVSkip{Key: d.Key, Reason: api.KVSkipSession})
	case !all[last].remains(all[last+1:], d.Current):
		p.Skips = append(p.Skips, api.KVSkip{Key: d.Key, Reason: api.KVSkipWritten})
	case d.Current == nil && newestPrefixOf(&p.unknown, "/"+d.Key) > 0 && p.v.stone.lastCovering(d.Key) > all[len(all)-1].record.Index:
		p.Skips = append(p.Skips, api.KVSkip{Key: d.Key, Reason: api.KVSkipUncertain})
	default:
		p.Differences = append(p.Differences, d)
	}
}

// lostEarlierWrite reports whether a version was written within the range, by a command whose record is lost.
func (p *undoPlanner) lostEarlierWrite(earlier []touch, v *Version) bool {
	return v != nil && p.inRange(v.Modify) && (len(earlier) == 0 || !earlier[len(earlier)-1].left(v))
}

func sameContent(a, b *Version) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Flags == b.Flags && bytes.Equal(a.Value, b.Value)
}

// lacks reports whether a key or a tombstone dates from the range of the change, and has no record.
func (p *undoPlanner) lacks(it btree.Item) bool {
	if !p.inRange(it.Modify) {
		return false
	}
	_, found := slices.BinarySearchFunc(p.touches, it, func(t touch, it btree.Item) int {
		return cmp.Or(bytes.Compare(t.version.Key, it.Key), cmp.Compare(t.record.Index, it.Modify))
	})
	return !found
}

// findUnrecorded completes Unrecorded with what only the keys and their tombstones reveal.
func (p *undoPlanner) findUnrecorded() {
	prefix, before, stones := []byte(p.keys.Key), p.change.First-1, &p.v.stone.stones
	note := func(span KeySpan) {
		if overlap(span, p.keys) {
			p.Unrecorded = append(p.Unrecorded, span.Narrower(p.keys))
		}
	}
	p.v.tree.NewerThan(prefix, before)(func(it btree.Item) bool {
		if !p.change.Deletions && p.lacks(it) {
			note(KeySpan{Key: string(it.Key)})
		}
		return p.pace()
	})
	noteDeletion := func(stone btree.Item) bool {
		if p.lacks(stone) && !p.explained[tombstone{string(stone.Key), stone.Modify}] {
			note(KeySpan{Key: string(stone.Key), Prefix: stone.Create > before && !Keyspace{p.v}.hasSurvivor(stone.Key, before)})
		}
		return p.pace()
	}
	stones.PrefixesOf(prefix)(noteDeletion)
	stones.NewerThan(prefix, before)(noteDeletion)
	if p.first == nil && p.inRange(p.v.stone.floor) {
		note(p.keys)
	}
	if p.first != nil {
		for _, lost := range p.v.history.LostDeletions(p.keys, p.first.Time-1) {
			if !(Keyspace{p.v}).HasChangesUnder(lost.Key, before) { // their tombstones are lost too
				note(lost)
			}
		}
	}
	p.Unrecorded = outermost(p.Unrecorded)
}

// skipDeletedSince lists the unrecorded keys that another change has deleted, so that a backup does not revive them.
func (p *undoPlanner) skipDeletedSince() {
	for _, gap := range p.Unrecorded {
		for _, r := range p.v.history.Between(gap, p.change.First, undo.Never, p.pace) {
			if !r.Action.Deletes() || p.owns(r) {
				continue
			}
			versions := []Version{r.Version}
			if r.Sweep != nil {
				versions = r.Sweep.In(gap)
			}
			for i := 0; i < len(versions) && p.pace(); i++ {
				p.skipIfMissing(string(versions[i].Key))
			}
		}
	}
	slices.SortStableFunc(p.Skips, func(a, b api.KVSkip) int { return strings.Compare(a.Key, b.Key) })
	p.Skips = slices.CompactFunc(p.Skips, func(a, b api.KVSkip) bool { return a.Key == b.Key })
}

func (p *undoPlanner) skipIfMissing(key string) {
	_, exists := p.v.tree.Get([]byte(key))
	_, planned := slices.BinarySearchFunc(p.Differences, key, func(d Difference, key string) int { return strings.Compare(d.Key, key) })
	if !exists && !planned {
		p.Skips = append(p.Skips, api.KVSkip{Key: key, Reason: api.KVSkipWritten})
	}
}

// SweptAny reports whether a change starts with a recursive deletion of a matching key that had no lock, and is still missing.
// Unlike a plan, it needs no memory for the keys.
func (h History) SweptAny(change api.ChangeID, matches func(key string) bool, pace Pace) bool {
	if !h.Enabled() || change.Deletions {
		return false
	}
	r := h.v.history.At(change.First, pace)
	if r == nil || r.Action != undo.DeleteTree {
		return false
	}
	return slices.ContainsFunc(r.Sweep.Keys, func(v Version) bool {
		if v.Locked || !matches(string(v.Key)) {
			return false
		}
		_, exists := h.v.tree.Get(v.Key)
		return !exists
	})
}

// Lost returns those of some indexes of which the history has no earlier state of a key. Future indexes are not lost.
func (h History) Lost(indexes []uint64, pace Pace) map[uint64]bool {
	lost := map[uint64]bool{}
	for _, index := range indexes {
		if index <= h.Index() {
			lost[index] = true
		}
	}
	if h.Enabled() {
		h.v.history.DeleteRecorded(lost, pace)
	}
	return lost
}

// outermost sorts spans, and removes those that another one contains.
func outermost(all []KeySpan) (kept []KeySpan) {
	slices.SortFunc(all, func(a, b KeySpan) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(flagsOfSpan(b), flagsOfSpan(a)))
	})
	for _, span := range all {
		if len(kept) == 0 || !kept[len(kept)-1].Contains(span) {
			kept = append(kept, span)
		}
	}
	return kept
}
