// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// A DataKind is a part of the state that a quota treats separately.
type DataKind uint8

// The kinds of data.
const (
	// DataOther is keys, prepared queries, and everything else that has no kind of its own.
	DataOther DataKind = iota
	// DataLocks is locks whose keys have a value of at most 1 KiB.
	DataLocks
	DataSessions
	// DataCatalog is nodes, services and checks.
	DataCatalog
	DataACL
)

// BytesOf returns the size of the tables that a Growth of a kind increases. Those of DataLocks include all keys, because a
// lock may create its key.
func (m *StateMachine) BytesOf(kind DataKind) int64 {
	v := m.state.Load()
	switch kind {
	case DataLocks:
		return v.bytes + v.tables[tableLocks].bytes + v.held.bytes
	case DataSessions:
		return v.tables[tableSessions].bytes
	case DataCatalog:
		return v.tables[tableNodes].bytes + v.tables[tableServices].bytes + v.tables[tableChecks].bytes + v.tables[tableNews].bytes
	case DataACL:
		return v.tables[tableACL].bytes
	}
	return m.Bytes()
}

// A Growth is what one operation may add to the state. Only Kind is set for DataOther.
type Growth struct {
	Kind DataKind
	// Name is the name of the key or row.
	Name string
	// Owner is the first segment of a lock's key, the node of a session or of a row of the catalog, or the Session of an Object.
	Owner string
	// Bytes estimates the increase of BytesOf(Kind).
	Bytes int64
}

// Growth returns the operations for which Grows is true of an encoded command.
func (m *StateMachine) Growth(cmd []byte) []Growth {
	var f frame
	if _, err := f.decode(cmd); err != nil {
		return []Growth{{}}
	}
	if f.op == OpSession {
		s, _ := decodeSession(f.key, f.value) // decode has validated it
		return []Growth{{Kind: DataSessions, Name: s.ID, Owner: lower(s.Node), Bytes: rowBytes(f.key, f.value)}}
	}
	ops := f.writes()
	if ops == nil && m.Grows(cmd) {
		return []Growth{{}}
	}
	var all []Growth
	v := m.state.Load()
	for _, o := range ops {
		if v.grows(o) {
			all = append(all, v.growth(o))
		}
	}
	return all
}

// writes returns the operations of a transaction, or the equivalent of a command that writes one key. Otherwise it returns nil.
func (f *frame) writes() []txnOp {
	one := txnOp{key: f.key, value: f.value, session: f.session}
	switch {
	case f.op == OpPut || f.op == OpCAS:
		one.verb = VerbSet
	case f.op == OpLock:
		one.verb = VerbLock
	case f.op == OpUnlock:
		one.verb = VerbUnlock
	case f.op.hasTxn():
		ops, _ := decodeTxn(f.value, maxVerb) // decode has validated them
		return ops
	default:
		return nil
	}
	return []txnOp{one}
}

// growth describes an operation that grows.
func (v *state) growth(o txnOp) Growth {
	g := Growth{Name: string(o.key)}
	table, act, isRow := o.verb.catalog()
	switch {
	case o.verb == VerbLock && len(o.value) <= smallValue:
		first, _, _ := bytes.Cut(o.key, []byte("/"))
		g.Kind, g.Owner = DataLocks, string(first)
		switch holder := v.holder(o.key); {
		case holder == nil:
			g.Bytes = v.keyGrowth(o) + 2*rowBytes(o.key, o.session)
		case bytes.Equal(holder, o.session): // the attempts of other sessions fail, and add nothing
			g.Bytes = v.keyGrowth(o)
		}
		return g
	case !isRow || act != actSet && act != actCAS || table == tableQueries:
		return Growth{}
	case table == tableACL:
		row, _ := decodeCatalogRow(table, o.value)
		g.Kind, g.Owner = DataACL, string(row.session)
	default:
		node, _, _ := bytes.Cut(o.key, []byte{0})
		g.Kind, g.Owner = DataCatalog, string(node)
	}
	g.Bytes = rowBytes(o.key, o.value)
	if old := v.tables[table].get(o.key); old != nil {
		g.Bytes -= rowBytes(o.key, old.value)
	}
	return g
}

// KeyGrowth returns the keys that an encoded command may create or enlarge, each with the increase of its PrefixBytes. It
// does not deduct what the same command deletes. The keys alias cmd.
func (m *StateMachine) KeyGrowth(cmd []byte) iter.Seq2[[]byte, int64] {
	return func(yield func([]byte, int64) bool) {
		var f frame
		if _, err := f.decode(cmd); err != nil {
			return
		}
		v := m.state.Load()
		for _, o := range f.writes() {
			if o.verb > VerbUnlock { // the verbs up to this one write a value
				continue
			}
			if n := v.keyGrowth(o); n > 0 && !yield(o.key, n) {
				return
			}
		}
	}
}

// keyGrowth returns how much the operation's value would enlarge its key, or 0.
func (v *state) keyGrowth(o txnOp) int64 {
	if old, exists := v.tree.Get(o.key); exists {
		return int64(max(len(o.value)-len(old.Value), 0))
	}
	return btree.ItemBytes(o.key, o.value)
}
