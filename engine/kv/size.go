// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// rowBytes is approximately the memory of a row, including its nodes in the radix tree.
func rowBytes(name, value []byte) int64 { return int64(len(name)+len(value)) + 400 }

// EntryBytes returns approximately what a key or an exported row adds to Bytes.
func EntryBytes(e *Entry) int64 {
	if e.Key == "" {
		return rowBytes(nil, e.Value)
	}
	return int64(len(e.Key)) + btree.ItemBytes(nil, e.Value)
}

// checkBytes is the size to which the row of an existing check may always grow. It fits the output of any check that a
// node runs.
const checkBytes = 8 << 10

// Bytes returns approximately the memory of all keys and rows. It is not part of the replicated state.
func (m *StateMachine) Bytes() int64 {
	v := m.state.Load()
	return v.bytes + tableBytes(&v.tables) + v.held.bytes + v.links.bytes
}

// LoadBytes is Bytes for the restore in progress, or 0.
func (m *StateMachine) LoadBytes() int64 {
	l := m.state.Load().load
	if l == nil {
		return 0
	}
	return l.bytes + tableBytes(&l.tables)
}

func tableBytes(all *[tables]table) (total int64) {
	for i := range all {
		total += all[i].bytes
	}
	return total
}

// Grows reports whether an encoded command may increase Bytes, so that a leader at its quota must refuse it. Unlike
// AddsData, it is false for an overwrite that is not larger. It is also false for releases and updates of existing checks,
// whose growth is bounded.
func (m *StateMachine) Grows(cmd []byte) bool {
	var f frame
	if _, err := f.decode(cmd); err != nil {
		return true
	}
	if grows := opDefs[f.op].grows; grows != nil {
		return grows(m.state.Load(), f)
	}
	return m.AddsData(cmd)
}

func putGrows(v *state, f frame) bool {
	return v.grows(txnOp{verb: VerbSet, key: f.key, value: f.value})
}

func lockGrows(v *state, f frame) bool {
	return v.grows(txnOp{verb: VerbLock, key: f.key, value: f.value, session: f.session})
}

func txnGrows(v *state, f frame) bool {
	ops, err := decodeTxn(f.value, maxVerb)
	return err != nil || slices.ContainsFunc(ops, v.grows)
}

func (v *state) grows(o txnOp) bool {
	table, act, isRow := o.verb.catalog()
	switch {
	case isRow && (act == actSet || act == actCAS):
		old := v.tables[table].get(o.key)
		return old == nil || len(o.value) > len(old.value) && o.flags&flagIfNew == 0 && (table != tableChecks || len(o.value) > checkBytes)
	case o.verb == VerbLock && !bytes.Equal(v.holder(o.key), o.session):
		return true
	case o.verb == VerbSet || o.verb == VerbCAS || o.verb == VerbLock:
		old, exists := v.tree.Get(o.key)
		return !exists || len(o.value) > len(old.Value)
	}
	return v.addsData(o)
}

// smallValue is the payload that any delete or release may carry.
const smallValue = 1 << 10

// AddsData reports whether an encoded command stores new data, so that a leader whose disk is
// nearly full must refuse it. Deletes, releases and cluster administration do not.
func (m *StateMachine) AddsData(cmd []byte) bool {
	var f frame
	if _, err := f.decode(cmd); err != nil {
		return true
	}
	addsData := opDefs[f.op].addsData
	return addsData == nil || addsData(m.state.Load(), f)
}

// never is the addsData of an operation that is accepted on a full disk.
func never(*state, frame) bool { return false }

func unlockAddsData(v *state, f frame) bool {
	return v.addsData(txnOp{verb: VerbUnlock, key: f.key, value: f.value, session: f.session})
}

func txnAddsData(v *state, f frame) bool {
	ops, err := decodeTxn(f.value, maxVerb)
	return err != nil || slices.ContainsFunc(ops, v.addsData)
}

func (v *state) addsData(o txnOp) bool {
	table, act, isRow := o.verb.catalog()
	switch {
	case isRow && (act == actSet || act == actCAS):
		old := v.tables[table].get(o.key)
		if old == nil {
			return true
		}
		if v.sameRow(table, old.value, o.value) || o.flags&flagIfNew != 0 {
			return false // a check update repeats its node and service
		}
		// A failing check must be recorded: it releases locks.
		next, _ := decodeCatalogRow(table, o.value)
		return table != tableChecks || next.status == rowOf(table, old).status
	case o.verb == VerbSet || o.verb == VerbCAS || o.verb == VerbLock:
		return true
	case o.verb == VerbUnlock && len(o.session) > 0 && bytes.Equal(v.holder(o.key), o.session):
		// Lock clients send the value again with the release.
		it, _ := v.tree.Get(o.key)
		return len(o.value) > max(len(it.Value), smallValue)
	}
	return len(o.value)+len(o.session) > smallValue
}
