// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// State other than keys is stored in tables of named rows, which have create and modify indexes like keys. Each table's
// own file defines the format of its rows. Snapshots, checksums, sizes, exports, restores and blocking queries follow
// tableDefs in schema.go.

// A tableDef is the declaration of a table.
type tableDef struct {
	name    string // the key of its checksum
	since   Op     // an operation of the level that introduced it
	restore restoreMode
	catalog bool      // its rows have the catalog's index instead of the partition's
	query   QueryKind // the query that reads it and identifies it to blocking queries, or 0
}

// A restoreMode is what the restore of a backup (load.go) does to a table. Raft snapshots contain every table.
type restoreMode byte

const (
	restoreReplaces restoreMode = iota + 1 // it is exported, and replaced with the rows of the backup
	restoreKeeps                           // it is not exported, and keeps its rows
	restoreClears                          // it is not exported, and loses its rows
)

// exported reports whether backups contain the table. It is false for an unknown ID.
func (t tableID) exported() bool { return t < tables && tableDefs[t].restore == restoreReplaces }

// table returns the table that a query reads.
func (k QueryKind) table() tableID { return tableOfQuery[k] }

var tableOfQuery = func() (all [256]tableID) {
	for id := range tables {
		if kind := tableDefs[id].query; kind != 0 {
			all[kind] = id
		}
	}
	all[QuerySession] = tableSessions
	return all
}()

// A row is an immutable value in a table.
type row struct {
	value          []byte
	create, modify uint64
	summary        *summary // of a node, a service or an ACL object; set before a reader can see the row (catalog_index.go)
}

// table is a tree of rows. Immutable in a published state, where txn is nil.
type table struct {
	rows    *iradix.Tree[*row] // nil if the table never had a row
	txn     *iradix.Txn[*row]  // changes of the entry being applied, if any
	changed uint64             // index of the last change
	loaded  uint64             // index of the latest load, which applies to rows that store 0
	bytes   int64              // the sum of rowBytes
}

// of resolves a stored index of a row, as state.of does for a key.
func (t *table) of(index uint64) uint64 {
	if index == 0 {
		return t.loaded
	}
	return index
}

func (t *table) get(name []byte) *row {
	var r *row
	switch {
	case t.txn != nil:
		r, _ = t.txn.Get(name)
	case t.rows != nil:
		r, _ = t.rows.Get(name)
	}
	return r
}

func (t *table) begin() *iradix.Txn[*row] {
	if t.rows == nil {
		t.rows = iradix.New[*row]()
	}
	if t.txn == nil {
		t.txn = t.rows.Txn()
	}
	return t.txn
}

// put writes a row at index. It copies name and value.
func (t *table) put(name, value []byte, index uint64) {
	buf := append(append(make([]byte, 0, len(name)+len(value)), name...), value...)
	r := &row{value: buf[len(name):], create: index, modify: index}
	if old, existed := t.begin().Insert(buf[:len(name):len(name)], r); existed {
		r.create = old.create
		t.bytes -= rowBytes(name, old.value)
	}
	t.bytes += rowBytes(name, value)
	t.changed = index
}

func (t *table) delete(name []byte, index uint64) {
	if old, existed := t.begin().Delete(name); existed {
		t.bytes -= rowBytes(name, old.value)
		t.changed = index
	}
}

// fork detaches a copy of a table, so that changes to the copy do not affect the original.
func (t *table) fork() {
	if t.txn != nil {
		t.txn = t.txn.Clone()
	}
}

func (t *table) commit() {
	if t.txn != nil {
		t.rows, t.txn = t.txn.CommitOnly(), nil
	}
}

// walk calls fn for each row whose name starts with prefix, in order, until fn returns true. fn must not modify the
// table.
func (t *table) walk(prefix []byte, fn func(name []byte, r *row) bool) {
	switch {
	case t.txn != nil:
		t.txn.Root().WalkPrefix(prefix, fn)
	case t.rows != nil:
		t.rows.Root().WalkPrefix(prefix, fn)
	}
}

// appendRow appends the encoding of a row in snapshots and exports:
//
//	1 table │ str name │ str value │ uv create │ uv modify
func appendRow(dst []byte, t tableID, name []byte, r *row) []byte {
	dst = wire.AppendString(append(dst, byte(t)), name)
	dst = wire.AppendString(dst, r.value)
	dst = binary.AppendUvarint(dst, r.create)
	return binary.AppendUvarint(dst, r.modify)
}

// readRow decodes what appendRow wrote. The results alias the reader's buffer.
func readRow(r *wire.Reader) (t tableID, name []byte, one *row, err error) {
	t = tableID(r.Byte())
	name = r.Bytes()
	one = &row{value: r.Bytes(), create: r.Uvarint(), modify: r.Uvarint()}
	switch {
	case r.Failed:
		return 0, nil, nil, fmt.Errorf("%w: malformed row", ErrCorrupt)
	case t == noTable || t >= tables:
		return 0, nil, nil, fmt.Errorf("%w: unknown table %d", ErrVersion, t)
	}
	return t, name, one, nil
}

// restore inserts a row with its original indexes.
func (t *table) restore(name []byte, r *row) {
	buf := append(append(make([]byte, 0, len(name)+len(r.value)), name...), r.value...)
	if old, existed := t.begin().Insert(buf[:len(name):len(name)], &row{value: buf[len(name):], create: r.create, modify: r.modify}); existed {
		t.bytes -= rowBytes(name, old.value)
	}
	t.bytes += rowBytes(name, r.value)
	t.changed = max(t.changed, r.modify)
}

// write writes a snapshot record for each row. b is a scratch buffer, which it returns for reuse.
func (t *table) write(sw *snapshotWriter, kind recordKind, id tableID, b []byte) []byte {
	t.walk(nil, func(name []byte, r *row) bool {
		b = appendRow(b[:0], id, name, &row{value: r.value, create: t.of(r.create), modify: t.of(r.modify)})
		sw.record(kind, b)
		return sw.err != nil
	})
	return b
}
