// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"

// keyWork is the work of visiting one key, in the unit of Work.
const keyWork = 256

// Work estimates how much an encoded command reads from the current state, in bytes that take equally long to write. It is 0
// for anything but a transaction. It stops counting at limit, which bounds its own cost.
func (m *StateMachine) Work(cmd []byte, limit int) int {
	if !OpOf(cmd).hasTxn() {
		return 0
	}
	_, _, ops := PartsOf(cmd)
	v := m.state.Load()
	return v.work(ops, v.level >= formatlevel.V10, limit)
}

// QueryWork is like Work, for a query.
func (m *StateMachine) QueryWork(q Query, limit int) int {
	if q.Kind == QuerySessions {
		return int(m.state.Load().tables[tableSessions].bytes)
	}
	if q.Kind != QueryTxn && q.Kind != QueryCatalogTxn {
		return 0
	}
	return m.state.Load().work([]byte(q.Key), true, limit)
}

func (v *state) work(encoded []byte, skips bool, limit int) (work int) {
	ops, _ := decodeTxn(encoded, maxVerb) // a malformed transaction is not executed
	for i := 0; i < len(ops) && work < limit; i++ {
		o := &ops[i]
		table, act, isRow := o.verb.catalog()
		switch {
		case isRow && (act == actGet || o.flags&(flagAnswer|flagIfNew) == flagAnswer|flagIfNew):
			if r := v.tables[table].get(o.key); r != nil {
				work += len(r.value)
			}
		case o.verb == VerbGet, o.verb == VerbGetOrEmpty:
			it, _ := v.tree.Get(o.key)
			work += len(it.Value)
		case o.verb == VerbGetTree, o.verb == VerbDeleteTree: // a deletion visits its keys even if it is rolled back
			reads := o.verb == VerbGetTree
			for it, skipped := range v.treeItems(o, skips && reads) {
				if work += keyWork; reads && !skipped {
					work += len(it.Key) + len(it.Value)
				}
				if work >= limit {
					break
				}
			}
		}
	}
	return min(work, limit)
}
