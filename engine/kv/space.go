// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"slices"
)

// smallValue is the payload that any delete or release may carry.
const smallValue = 1 << 10

// AddsData reports whether an encoded command stores new data, so that a leader whose disk is
// nearly full must refuse it. Deletes, releases and cluster administration do not.
func (m *StateMachine) AddsData(cmd []byte) bool {
	var f frame
	if _, err := f.decode(cmd); err != nil {
		return true
	}
	v := m.view.Load()
	switch f.op {
	case OpDelete, OpDeleteTree, OpDeleteCAS, OpEndSession, OpExpireDelay, OpSettings, OpBarrier, OpLevel, OpSwitch, OpAdvance, OpIdle:
		return false
	case OpUnlock:
		return v.addsData(txnOp{verb: VerbUnlock, key: f.key, value: f.value, session: f.session})
	case OpTxn, OpCatalog, OpObjects:
		ops, err := decodeTxn(f.value, maxVerb)
		return err != nil || slices.ContainsFunc(ops, v.addsData)
	}
	return true
}

func (v *view) addsData(o txnOp) bool {
	table, act, isRow := o.verb.catalog()
	switch {
	case isRow && (act == actSet || act == actCAS):
		old := v.tables[table].get(o.key)
		if old == nil {
			return true
		}
		if bytes.Equal(old.value, o.value) || o.flags&flagIfNew != 0 {
			return false // a check update repeats its node and service
		}
		// A failing check must be recorded: it releases locks.
		next, _ := decodeCatalogRow(table, o.value)
		return table != tableChecks || next.status == rowOf(table, old).status
	case o.verb == VerbSet || o.verb == VerbCAS || o.verb == VerbLock:
		return true
	case o.verb == VerbUnlock && len(o.session) > 0 && bytes.Equal(v.holder(o.key), o.session):
		// Lock clients send the value again with the release.
		it, _ := v.tree.get(o.key)
		return len(o.value) > max(len(it.value), smallValue)
	}
	return len(o.value)+len(o.session) > smallValue
}
