// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A revert that does not fit in one command is staged in parts, between which other commands run. Each part is applied to a
// draft: a second tree of all keys, which shares its unchanged nodes with the real one. Other commands are repeated in the draft,
// and cancel the edits of the keys that they change. The commit then only gives the edited keys their index, and swaps the trees.
//
// A partition has one stage. It is discarded by the next one, when it is idle, and by the commands in interrupts. In a snapshot:
//
//	str name │ uv received │ str first key │ str last key │ uv index │ uv time │ uv skipped │ uv n │ str skipped key …

// stageIdle is the time in microseconds after which a stage without new parts is discarded, like a load after loadIdle.
const stageIdle = 600_000_000

// stageActive is how long after its latest part others yield to a stage, in microseconds. Entries have a time only with a history.
const stageActive = 10_000_000

const stageLost = "its preparation was interrupted by another restore or undo, by a recursive deletion or a purge of its keys, or by a long pause"

// A stage is immutable in a published state, except for its draft.
type stage struct {
	name        string
	received    uint64 // edits, including the skipped ones
	first, last []byte // of their keys
	index, time uint64 // of the latest part
	// edits has the pending ones. Create is 1 if the key exists, and Lock is 1 if it is to be deleted.
	edits btree.Tree
	done  Reverted // what a commit would report
	draft *draft
}

// A draft follows from the edits and the current keys. It belongs to the goroutine that calls Apply.
type draft struct {
	tree     btree.Tree
	replaced undo.Batch
}

func newDraft(v *state) *draft {
	v.tree.Freeze()
	return &draft{tree: v.tree}
}

// StageBytes is Bytes for the edits of the revert in progress, or 0.
func (m *StateMachine) StageBytes() int64 {
	s := m.state.Load().stage
	if s == nil {
		return 0
	}
	return s.edits.BytesUnder(nil)
}

// completes reports whether s, which may be nil, has all earlier parts of a revert.
func (s *stage) completes(r Revert) bool {
	return s != nil && s.name == r.Stage && s.received == r.Offset && (r.StagedAt == 0 || s.index <= r.StagedAt)
}

func (s *stage) has(prefix []byte) bool { return s.edits.BytesUnder(prefix) > 0 }

func stagedEdit(it btree.Item) Edit {
	return Edit{Key: it.Key, Value: it.Value, Flags: it.Flags, Delete: it.Lock > 0}
}

func (s *stage) all(yield func(Edit) bool) {
	for it := range s.edits.Under(nil) {
		if !yield(stagedEdit(it)) {
			return
		}
	}
}

// ownStage returns the stage for modification.
func (t *txn) ownStage() *stage {
	t.stage = new(*t.stage)
	t.stage.edits.Freeze()
	return t.stage
}

// addToStage applies OpStage.
func (t *txn) addToStage(f *frame, res *Result) {
	r, _ := f.revert() // decode has validated it
	current := t.stage != nil && t.stage.name == r.Stage
	switch {
	case len(r.Edits) == 0:
		if current {
			t.stage = nil
		}
		return
	case current && r.Offset < t.stage.received: // a retry
		return
	case r.Offset == 0 && r.Yields && t.stage != nil && t.stage.time > 0 && t.now < t.stage.time+stageActive:
		noLoad(res, "another restore or undo is being prepared")
		return
	case r.Offset == 0:
		t.stage = &stage{name: r.Stage, first: bytes.Clone(r.Edits[0].Key), draft: newDraft(&t.state)}
	case !t.stage.completes(r) || bytes.Compare(r.Edits[0].Key, t.stage.last) <= 0:
		noLoad(res, stageLost)
		return
	}
	s := t.ownStage()
	s.received += uint64(len(r.Edits))
	s.last = bytes.Clone(r.Edits[len(r.Edits)-1].Key)
	s.index, s.time = t.index, t.now
	for _, e := range t.applicable(r, &s.done) {
		s.add(&t.state, e)
	}
}

// add stages an applicable edit.
func (s *stage) add(v *state, e Edit) {
	staged := btree.Item{Key: e.Key, Value: e.Value, Flags: e.Flags}
	next := btree.Item{Key: e.Key, Value: e.Value, Flags: e.Flags, Create: btree.Pending, Modify: btree.Pending}
	replaced := Version{Key: e.Key}
	old, existed := v.tree.Get(e.Key)
	if existed {
		staged.Create = 1
		next.Create, next.Lock = v.of(old.Create), old.Lock
		replaced = v.version(old)
	} else {
		next.Lock = v.keptLockIndex(e.Key) // its row remains, and is only ever a lower bound
	}
	if e.Delete {
		staged.Lock = 1
		s.draft.tree.Delete(e.Key)
	} else {
		s.draft.tree.Put(next)
	}
	s.edits.Put(staged)
	s.draft.replaced.Add(replaced, e.Delete)
	*s.done.counter(e, existed)++
}

// applyBesideStage applies a command, and repeats its changes in the draft.
func (t *txn) applyBesideStage(f *frame, res *Result) {
	keys, trees, noted := len(t.changes.keys), len(t.changes.trees), t.changes.noted
	t.changes.noted = true
	t.apply(f, res)
	t.changes.noted = noted
	if t.stage == nil || t.interrupts(f, t.changes.trees[trees:]) {
		t.stage = nil
		return
	}
	for _, prefix := range t.changes.trees[trees:] {
		t.stage.draft.tree.DeletePrefix(prefix)
	}
	for _, key := range t.changes.keys[keys:] {
		t.repeatInDraft(key)
	}
}

// interrupts reports whether the stage must be discarded after a command, which has deleted some prefixes.
func (t *txn) interrupts(f *frame, deleted [][]byte) bool {
	s := t.stage
	switch {
	case f.op == OpSwitch, f.op == OpAdvance: // they change keys without naming them
		return true
	case f.op == OpPurge && s.has(f.key), f.op == OpHistory && t.history == nil: // it has old values
		return true
	case t.index > s.index+loadIdle, s.time > 0 && t.now > s.time+stageIdle:
		return true
	}
	return slices.ContainsFunc(deleted, s.has) // canceling all those edits would take too long
}

// repeatInDraft gives a key its current state in the draft, and cancels its edit.
func (t *txn) repeatInDraft(key []byte) {
	d := t.stage.draft
	if it, staged := t.stage.edits.Get(key); staged {
		s := t.ownStage()
		*s.done.counter(stagedEdit(it), it.Create > 0)--
		s.done.skip(key)
		s.edits.Delete(key)
		d.replaced.Remove(KeySpan{Key: string(key)})
		d.tree.Delete(key) // Put cannot lower an index
	}
	if it, exists := t.tree.Get(key); exists {
		d.tree.Put(it)
	} else {
		d.tree.Delete(key)
	}
}

// commitStage applies an OpRevert that names a stage.
func (t *txn) commitStage(r Revert, res *Result) {
	s := t.stage
	if !s.completes(r) {
		noLoad(res, stageLost)
		return
	}
	t.stage, t.reverted = nil, new(s.done)
	if t.guardRefuses(r, res) || s.done.Total() == 0 {
		return
	}
	s.draft.tree.Stamp(t.index)
	t.tree = s.draft.tree
	t.keys += int64(s.done.Created) - int64(s.done.Deleted)
	t.replaced += s.draft.replaced.ItemBytes()
	t.bytes = t.tree.BytesUnder(nil)
	t.changed = t.index

	// One prefix stands for all keys, for waiters, as their tombstone, and in the history.
	prefix := commonPrefix(s.first, s.last)
	t.changes.trees = append(t.changes.trees, prefix)
	action := undo.RestoreWrites
	if s.done.Deleted > 0 {
		action = undo.RestoreMany
		t.stone.summarize(prefix, t.index, &t.tree)
	}
	t.recordBatch(action, prefix, s.draft.replaced)
}

// recordBatch notes what the commit of a stage replaces.
func (t *txn) recordBatch(action undo.Action, prefix []byte, batch undo.Batch) {
	if t.history == nil || t.history.Excludes(prefix) {
		t.reverted.Final = true
		return
	}
	for _, excluded := range t.history.Policy().Exclude {
		if batch.Has(excluded) {
			t.reverted.Final = true
			batch.Remove(KeySpan{Key: excluded, Prefix: true})
		}
	}
	t.recorded = append(t.recorded, &undo.Record{Action: action, Version: Version{Key: prefix}, Sweep: &undo.Sweep{Batch: batch}})
}

// write writes the stage's snapshot records, which must follow the keys and the tables.
func (s *stage) write(sw *snapshotWriter) {
	b := binary.AppendUvarint(wire.AppendString(nil, s.name), s.received)
	b = wire.AppendString(wire.AppendString(b, s.first), s.last)
	for _, n := range []uint64{s.index, s.time, s.done.Skipped} {
		b = binary.AppendUvarint(b, n)
	}
	sw.record(recordStage, undo.AppendStrings(b, s.done.SkippedKeys))
	for e := range s.all {
		b = e.append(b[:0])
		sw.record(recordStaged, b)
		if sw.err != nil {
			return
		}
	}
}

func readStage(r *wire.Reader, v *state) *stage {
	return &stage{
		name: string(r.Bytes()), received: r.Uvarint(), first: bytes.Clone(r.Bytes()), last: bytes.Clone(r.Bytes()),
		index: r.Uvarint(), time: r.Uvarint(), done: Reverted{Skipped: r.Uvarint(), SkippedKeys: undo.ReadStrings(r)}, draft: newDraft(v),
	}
}
