// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"

// Read evaluates a query against the last applied entry. It is safe for concurrent use and takes no lock. Use Scan for
// answers that may be large.
func (m *StateMachine) Read(q Query) Answer {
	return m.state.Load().read(q)
}

func (v *state) read(q Query) Answer {
	switch q.Kind {
	case QueryGet:
		return v.get(q.Key)
	case QueryList, QueryKeys:
		return newCursor(v, q).whole()
	case QuerySession, QuerySessions:
		return v.readSessions(q)
	case QueryTxn, QueryCatalogTxn:
		return v.readTxn(q)
	case QueryCatalog, QueryNodes, QueryServices, QueryChecks, QueryNode, QueryNodeChecks, QueryService, QueryACL, QueryPrepared:
		return Answer{Index: max(v.catalogIndex(q), 1)}
	}
	return Answer{Index: v.lastChange()}
}

func (v *state) get(key string) Answer {
	it, ok := v.tree.Get([]byte(key))
	switch {
	case ok:
	case key == "": // used to find out the leader's latest index
		last := v.lastChange()
		for id := range tables {
			if id.exported() && !tableDefs[id].catalog { // user data that has the partition's index
				last = max(last, v.tables[id].changed)
			}
		}
		return Answer{Index: last}
	default:
		return Answer{Index: max(v.stone.lastCovering(key), 1)}
	}
	return Answer{Found: true, Entries: []Entry{v.entry(key, it)}, Index: v.of(it.Modify)}
}

// prefixIndex returns the index of a list, which is the last change under the prefix. If no change is known, it returns 1.
// Consul returns the last change of any key instead, which makes a blocking query for a missing key return on every write.
func (v *state) prefixIndex(prefix string) uint64 {
	return max(v.lastChangeUnder(prefix), v.permissions.keys, 1)
}

// lastChangeUnder is like prefixIndex, but ignores permissions and returns 0 if no change is known. Its cost does not depend
// on the number of keys with the prefix.
func (v *state) lastChangeUnder(prefix string) uint64 {
	if prefix == "" {
		return v.changed
	}
	last, found := v.tree.NewestUnder([]byte(prefix))
	if found {
		last = v.of(last)
	}
	return max(last, v.stone.last(prefix), v.stone.lastCovering(prefix))
}

// lastChange returns the index of the last change of any key. It is never 0, because ?index=0 disables blocking.
func (v *state) lastChange() uint64 { return max(v.changed, 1) }

func (v *state) entry(key string, it btree.Item) Entry {
	e := Entry{Key: key, Flags: it.Flags, LockIndex: it.Lock, CreateIndex: v.of(it.Create), ModifyIndex: v.of(it.Modify)}
	if len(it.Value) > 0 {
		e.Value = it.Value
	}
	if locks := &v.tables[tableLocks]; locks.rows != nil || locks.txn != nil {
		e.Session = string(v.holder([]byte(key)))
	}
	return e
}
