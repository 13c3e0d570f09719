// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// From level 16, an undo and a restore of keys, from the history or from a backup, are planned outside the state machine. The log
// has the resulting edits, so the rules of planning are no part of the format. The state machine only protects the keys that have
// changed since the plan, or are locked.
//
//	value    uv fields │ if 1, a selection │ if 2, uv staged at │ edit …    of OpStage and OpRevert, in the order of the keys
//	selection  str key │ 1 prefix │ uv n │ str omitted prefix … │ uv n │ str omitted key …
//	edit     str key │ str value │ uv flags │ 1 delete
//	result   uv created │ uv changed │ uv deleted │ uv skipped │ uv n │ str skipped key … │ uv time before │ 1 final

const (
	// MaxEdits and partBytes limit one command, so that other writes wait a few milliseconds for it. One edit may be larger.
	MaxEdits  = 1024
	partBytes = 256 << 10
	// maxNamedSkips limits the keys in a result. It belongs to the format level.
	maxNamedSkips = 64
)

// The bits of the fields of a value.
const (
	revertHasGuard = 1 << iota
	revertHasStagedAt
	revertYields
)

// An Edit writes or deletes one key.
type Edit struct {
	Key, Value []byte
	Flags      uint64
	Delete     bool
}

// Edit returns the edit that restores the key.
func (d *Difference) Edit() Edit {
	if d.Past == nil {
		return Edit{Key: []byte(d.Key), Delete: true}
	}
	return Edit{Key: d.Past.Key, Value: d.Past.Value, Flags: d.Past.Flags}
}

// Bytes returns the KeyBytes of the key after the edit.
func (e Edit) Bytes() int64 {
	if e.Delete {
		return 0
	}
	return btree.ItemBytes(e.Key, e.Value)
}

func (e Edit) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(b, e.Key), e.Value)
	return wire.AppendBool(binary.AppendUvarint(b, e.Flags), e.Delete)
}

func readEdit(r *wire.Reader) Edit {
	return Edit{Key: r.Bytes(), Value: r.Bytes(), Flags: r.Uvarint(), Delete: r.Bool()}
}

// A KeySelection is the keys of a span, apart from some prefixes and some single keys.
type KeySelection struct {
	Keys               KeySpan
	Except, ExceptKeys []string
}

// Has reports whether a key is selected.
func (s *KeySelection) Has(key string) bool {
	covers := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
	return s.Keys.Contains(KeySpan{Key: key}) && !slices.ContainsFunc(s.Except, covers) && !slices.Contains(s.ExceptKeys, key)
}

// A Revert is a set of edits that take effect atomically, or one part of it.
type Revert struct {
	// Index is that of the state for which the edits were planned. An edit is skipped if its key has changed since, or is locked.
	Index uint64
	// Guard, if set, refuses the whole revert instead, and also if any other selected key without a lock has changed.
	Guard *KeySelection
	// Stage is a random name for a revert of several parts, and Offset is the number of edits in the earlier ones.
	Stage  string
	Offset uint64
	// StagedAt, if set, refuses the commit of a stage that has received a part after this index. A server with that index
	// therefore knows all that the commit can write.
	StagedAt uint64
	// Yields refuses a first part while another stage is active, instead of discarding that.
	Yields bool
	// Edits are ordered by key.
	Edits []Edit
}

// Part returns the command that stages the edits. Without any, it discards the stage.
func (r Revert) Part() Command {
	r.Guard, r.StagedAt = nil, 0
	return r.command(OpStage)
}

// Commit returns the command that applies the edits, or the stage, in which case it must have no edits of its own.
func (r Revert) Commit() Command { return r.command(OpRevert) }

func (r Revert) command(op Op) Command {
	value := []byte{0}
	if r.Yields {
		value[0] |= revertYields
	}
	if g := r.Guard; g != nil {
		value[0] |= revertHasGuard
		value = wire.AppendBool(wire.AppendString(value, g.Keys.Key), g.Keys.Prefix)
		value = undo.AppendStrings(undo.AppendStrings(value, g.Except), g.ExceptKeys)
	}
	if r.StagedAt > 0 {
		value[0] |= revertHasStagedAt
		value = binary.AppendUvarint(value, r.StagedAt)
	}
	for _, e := range r.Edits {
		value = e.append(value)
	}
	return Command{Op: op, Key: r.Stage, Flags: r.Offset, Index: r.Index, Value: value}
}

// Commands returns the commands for any number of differences. The last is the OpRevert. Stage must be set, and is used if they
// do not fit in that.
func (r Revert) Commands(all []Difference) iter.Seq[Command] {
	return func(yield func(Command) bool) {
		next := r
		next.Edits = firstPart(all)
		if len(next.Edits) == len(all) {
			next.Stage = ""
		}
		for next.Stage != "" && len(next.Edits) > 0 {
			if !yield(next.Part()) {
				return
			}
			next.Offset += uint64(len(next.Edits))
			next.Edits = firstPart(all[next.Offset:])
		}
		yield(next.Commit())
	}
}

// firstPart returns the edits for the first differences that fit in one command.
func firstPart(all []Difference) []Edit {
	edits, size := make([]Edit, 0, min(len(all), MaxEdits)), 0
	for _, d := range all[:cap(edits)] {
		e := d.Edit()
		size += len(e.Key) + len(e.Value)
		if size > partBytes && len(edits) > 0 {
			break
		}
		edits = append(edits, e)
	}
	return edits
}

// Revert decodes an OpStage or an OpRevert. The edits alias the command.
func (c *Command) Revert() (Revert, error) {
	return (&frame{key: []byte(c.Key), flags: c.Flags, index: c.Index, value: c.Value}).revert()
}

func (f *frame) revert() (Revert, error) {
	out := Revert{Index: f.index, Stage: string(f.key), Offset: f.flags}
	err := readRevert(f.value, &out, func(e Edit) { out.Edits = append(out.Edits, e) })
	return out, err
}

func checkRevert(value []byte) error {
	return readRevert(value, &Revert{}, func(Edit) {})
}

func readRevert(value []byte, out *Revert, visit func(Edit)) error {
	r := wire.Reader{Rest: value}
	fields := r.Uvarint()
	if fields > revertHasGuard|revertHasStagedAt|revertYields {
		r.Fail()
	}
	out.Yields = fields&revertYields != 0
	if fields&revertHasGuard != 0 {
		out.Guard = &KeySelection{Keys: KeySpan{Key: string(r.Bytes()), Prefix: r.Bool()}, Except: undo.ReadStrings(&r), ExceptKeys: undo.ReadStrings(&r)}
	}
	if fields&revertHasStagedAt != 0 {
		out.StagedAt = r.Uvarint()
	}
	var last []byte
	for len(r.Rest) > 0 && !r.Failed {
		e := readEdit(&r)
		if bytes.Compare(e.Key, last) <= 0 {
			r.Fail()
		}
		last = e.Key
		visit(e)
	}
	if r.Failed {
		return fmt.Errorf("%w: the edits are malformed, or their keys are empty or not in order", ErrCorrupt)
	}
	return nil
}

func (c *Command) validateRevert() error {
	r, err := c.Revert()
	tooLarge := func(e Edit) bool { return len(e.Key) > MaxKeyBytes || len(e.Value) > LargestValueBytes }
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case len(r.Edits) > MaxEdits:
		return fmt.Errorf("%w: it has %d edits, the limit is %d", ErrInvalid, len(r.Edits), MaxEdits)
	case slices.ContainsFunc(r.Edits, tooLarge):
		return fmt.Errorf("%w: a key has over %d bytes, or a value over %d", ErrInvalid, MaxKeyBytes, LargestValueBytes)
	case c.Op == OpRevert && r.Stage != "" && len(r.Edits) > 0:
		return fmt.Errorf("%w: the commit of a stage has no edits of its own", ErrInvalid)
	case r.Guard != nil && len(r.Guard.Except)+len(r.Guard.ExceptKeys) > MaxExcept:
		return fmt.Errorf("%w: a restore omits at most %d prefixes and keys", ErrInvalid, MaxExcept)
	}
	return c.validateSize(LargestValueBytes + partBytes)
}

// EditsOf returns the edits that the commit of a revert would apply to the current state, each with its effect on PrefixBytes.
func (m *StateMachine) EditsOf(r Revert) iter.Seq2[Edit, int64] { return m.state.Load().editsOf(r) }

func (v *state) editsOf(r Revert) iter.Seq2[Edit, int64] {
	all := slices.Values(r.Edits)
	if v.stage.completes(r) {
		all = v.stage.all
	}
	return func(yield func(Edit, int64) bool) {
		for e := range all {
			if r.Stage == "" && v.protects(e.Key, r.Index) { // a stage has dropped those
				continue
			}
			growth := e.Bytes()
			if old, exists := v.tree.Get(e.Key); exists {
				growth -= btree.ItemBytes(old.Key, old.Value)
			}
			if !yield(e, growth) {
				return
			}
		}
	}
}

// revertGrows counts only the command's own edits, because the disk already has those of a stage.
func revertGrows(v *state, f frame) bool {
	r, _ := f.revert() // decode has validated it
	var sum int64
	for _, growth := range v.editsOf(Revert{Index: r.Index, Edits: r.Edits}) {
		sum += growth
	}
	return sum > 0
}

// protects reports whether a key is locked, or has changed after an index.
func (v *state) protects(key []byte, index uint64) bool {
	if it, exists := v.tree.Get(key); exists {
		return v.of(it.Modify) > index || v.holder(key) != nil
	}
	if v.stone.lastCovering(string(key)) <= index {
		return false
	}
	// The tombstone of a prefix does not say whether the key existed.
	if v.history == nil || v.history.Excludes(key) || v.history.DeletedAfter(string(key), index) {
		return true
	}
	own, _ := v.stone.stones.Get(key)
	return own.Modify > index && len(History{v}.Missing(KeySpan{Key: string(key)})) > 0
}

// changeIn returns a selected key without a lock that has changed after an index, or a prefix under which one may have.
func (v *state) changeIn(s *KeySelection, index uint64) (name string, changed bool) {
	prefix := s.Keys.Key
	if !s.Keys.Prefix {
		return prefix, v.holder([]byte(prefix)) == nil && v.protects([]byte(prefix), index)
	}
	if max(v.stone.floor, v.stone.evicted.lastUnder(prefix)) > index { // first, because replicas store the indexes of a load differently
		return prefix, true
	}
	for _, tree := range []*btree.Tree{&v.tree, &v.stone.stones} {
		for it := range tree.NewerThan([]byte(prefix), index) {
			if s.Has(string(it.Key)) && v.holder(it.Key) == nil {
				return string(it.Key), true
			}
		}
	}
	return prefix, v.stone.lastCovering(prefix) > index && !slices.Contains(s.ExceptKeys, prefix)
}

// Reverted is the outcome of an OpRevert that has succeeded.
type Reverted struct {
	Restored
	// Skipped counts the edits whose keys had changed since the plan, and SkippedKeys has the first of them.
	Skipped     uint64
	SkippedKeys []string
	// Final means that the history lacks some of what was replaced.
	Final bool
}

// Total returns the number of keys that were written or deleted.
func (r *Reverted) Total() uint64 { return r.Created + r.Changed + r.Deleted }

func (r *Reverted) counter(e Edit, existed bool) *uint64 {
	switch {
	case e.Delete:
		return &r.Deleted
	case existed:
		return &r.Changed
	}
	return &r.Created
}

// skip does not affect copies of r.
func (r *Reverted) skip(key []byte) {
	r.Skipped++
	if len(r.SkippedKeys) < maxNamedSkips {
		r.SkippedKeys = append(slices.Clip(r.SkippedKeys), string(key))
	}
}

// applicable returns the edits that have an effect, and notes the skipped ones in done.
func (v *state) applicable(r Revert, done *Reverted) []Edit {
	return slices.DeleteFunc(r.Edits, func(e Edit) bool {
		if v.protects(e.Key, r.Index) {
			done.skip(e.Key)
			return true
		}
		if !e.Delete {
			return false
		}
		_, exists := v.tree.Get(e.Key)
		return !exists
	})
}

// revert applies OpRevert.
func (t *txn) revert(f *frame, res *Result) {
	r, _ := f.revert() // decode has validated it
	if r.Stage != "" {
		t.commitStage(r, res)
		return
	}
	t.reverted = &Reverted{}
	edits := t.applicable(r, t.reverted)
	if t.guardRefuses(r, res) {
		return
	}
	for _, e := range edits {
		_, existed := t.tree.Get(e.Key)
		*t.reverted.counter(e, existed)++
		if e.Delete {
			t.deleteAs(undo.RestoreDelete, e.Key)
		} else {
			t.write(undo.RestoreSet, btree.Item{Key: e.Key, Value: e.Value, Flags: e.Flags})
		}
	}
	t.reverted.Final = len(t.recorded) < len(edits)
}

func (t *txn) guardRefuses(r Revert, res *Result) bool {
	if r.Guard == nil {
		return false
	}
	key, changed := t.changeIn(r.Guard, r.Index)
	if skipped := t.reverted.SkippedKeys; len(skipped) > 0 {
		key, changed = skipped[0], true
	}
	if changed {
		res.OK, res.Code, res.Message = false, CodeChanged, key
	}
	return changed
}

// reportReverted completes the result of an OpRevert, once the history has decided what to keep of it.
func (t *txn) reportReverted(res *Result) {
	done := t.reverted
	var before uint64
	switch {
	case t.history == nil:
	case done.Total() == 0:
		before = t.history.Clock()
	default:
		before = t.history.Clock() - 1
		done.Final = done.Final || !t.history.HasLatest()
	}
	var b []byte
	for _, n := range []uint64{done.Created, done.Changed, done.Deleted, done.Skipped} {
		b = binary.AppendUvarint(b, n)
	}
	b = binary.AppendUvarint(undo.AppendStrings(b, done.SkippedKeys), before)
	res.Message = string(wire.AppendBool(b, done.Final))
}

// DecodeReverted decodes the message of such a result.
func DecodeReverted(message string) (done Reverted, _ error) {
	r := wire.Reader{Rest: []byte(message)}
	done.Created, done.Changed, done.Deleted, done.Skipped = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
	done.SkippedKeys = undo.ReadStrings(&r)
	done.Before, done.Final = timeOf(r.Uvarint()), r.Bool()
	if r.Failed || len(r.Rest) > 0 {
		return Reverted{}, fmt.Errorf("%w: malformed result of a revert", ErrCorrupt)
	}
	return done, nil
}
