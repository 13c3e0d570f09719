// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// An export is a sequence of keys in key order, with no header, separator or trailer:
//
//	┌────────┬─────────┬───────────┬──────────┬─────────┬───────────┬───────────┐
//	│ length │ str key │ str value │ uv flags │ uv lock │ uv create │ uv modify │
//	│ uv     │         │           │          │         │           │           │
//	└────────┴─────────┴───────────┴──────────┴─────────┴───────────┴───────────┘
//	           └ length ───────────────────────────────────────────────────────┘
//
// uv and str are defined in batch.go. Table rows (table.go) precede the keys. They are encoded with an empty key, which
// no real key has, the row as the value, and zeros in the other fields.

// maxExported limits how much a corrupt length can make ExportedReader allocate. It is far above the size that Validate
// permits for a key and its value.
const maxExported = 16 << 20

// An Export encodes all keys of one state, while the state machine continues to apply entries. It is not safe for
// concurrent use, and must be closed.
//
// It includes sessions, locks and the catalog. It omits the index and the dedup window, which belong to the cluster rather
// than to the data.
type Export struct {
	// Index is the partition's index at the exported state.
	Index uint64
	// Keys is the number of keys, and Size is the total number of bytes that Next returns.
	Keys, Size int64
	// Rows is the number of sessions, locks and catalog rows, and RowBytes is their share of Size. CatalogRows and
	// CatalogBytes are the catalog's share of those.
	Rows, RowBytes            int64
	CatalogRows, CatalogBytes int64
	// ACLRows and ACLBytes count the tokens, policies and roles, and QueryRows and QueryBytes the prepared queries. They
	// are included in CatalogRows and CatalogBytes.
	ACLRows, ACLBytes     int64
	QueryRows, QueryBytes int64
	// Settings are those of the exported state. Next does not return them.
	Settings Settings

	scan *Scan
	rows []byte // encoded rows that Next has not returned yet
}

// Export starts an export of the current state. It is safe for concurrent use, and neither blocks writes nor waits for
// them. It visits every key once to compute Size.
func (m *StateMachine) Export() *Export {
	v := m.state.Load()
	e := &Export{Index: v.index, Keys: v.keys, Settings: v.settings, scan: &Scan{machine: m}}
	e.scan.at.Store(newCursor(v, Query{Kind: QueryList}))
	m.scans.add(e.scan)
	for id := range tables {
		if id.exported() {
			e.addTable(id, &v.tables[id])
		}
	}
	e.RowBytes = int64(len(e.rows))
	e.Size = e.RowBytes
	for it := range v.tree.Under(nil) {
		e.Size += int64(wire.StringLen(v.withIndexes(it).Size()))
	}
	return e
}

// addTable encodes and counts the rows of a table.
func (e *Export) addTable(id tableID, t *table) {
	rows, before := int64(0), len(e.rows)
	t.walk(nil, func(name []byte, r *row) bool {
		value := r.value
		if id == tableLocks {
			value = sessionOfLock(r)
		}
		e.rows = appendExportedRow(e.rows, id, name, &row{value: value, create: t.of(r.create), modify: t.of(r.modify)})
		rows++
		return false
	})
	size := int64(len(e.rows) - before)
	e.Rows += rows
	if tableDefs[id].catalog {
		e.CatalogRows += rows
		e.CatalogBytes += size
	}
	switch id {
	case tableACL:
		e.ACLRows, e.ACLBytes = rows, size
	case tableQueries:
		e.QueryRows, e.QueryBytes = rows, size
	}
}

func appendExportedRow(dst []byte, id tableID, name []byte, r *row) []byte {
	return wire.AppendString(dst, btree.Item{Value: appendRow(nil, id, name, r)}.Append(nil))
}

// Next appends whole keys to dst until dst has at least size bytes. more reports whether keys may remain. As with a
// list, it returns ErrOutrun if retaining the exported state takes too much memory.
func (e *Export) Next(dst []byte, size int) (_ []byte, more bool, err error) {
	c := e.scan.at.Load()
	if c == nil {
		return dst, false, ErrOutrun
	}
	dst, e.rows = append(dst, e.rows...), nil
	for len(dst) < size {
		it, ok := c.keys.Next()
		if !ok {
			return dst, false, nil
		}
		it = c.state.withIndexes(it)
		dst = it.Append(binary.AppendUvarint(dst, uint64(it.Size())))
	}
	return dst, true, nil
}

// Close releases the state. It is idempotent.
func (e *Export) Close() { e.scan.Close() }

// ExportedReader reads exported keys.
type ExportedReader struct {
	r    *bufio.Reader
	buf  []byte
	last string
	n    int64
}

// NewExportedReader returns a buffered reader of the export in r.
func NewExportedReader(r io.Reader) *ExportedReader {
	return &ExportedReader{r: bufio.NewReaderSize(r, 64<<10)}
}

// Next returns the next key and its length-prefixed encoding. Both are valid until the next call. An entry with an
// empty key is a table row. Next returns io.EOF after the last key, and ErrCorrupt if a key is malformed or out of
// order.
func (x *ExportedReader) Next() (e Entry, encoded []byte, err error) {
	n, err := binary.ReadUvarint(x.r)
	switch {
	case errors.Is(err, io.EOF):
		return Entry{}, nil, io.EOF
	case err != nil:
		return Entry{}, nil, x.cut(err)
	case n > maxExported:
		return Entry{}, nil, fmt.Errorf("%w: key %d declares %d bytes", ErrCorrupt, x.n, n)
	}
	x.buf = binary.AppendUvarint(x.buf[:0], n)
	head := len(x.buf)
	x.buf = slices.Grow(x.buf, int(n))[:head+int(n)]
	if _, err := io.ReadFull(x.r, x.buf[head:]); err != nil {
		return Entry{}, nil, x.cut(err)
	}
	r := wire.Reader{Rest: x.buf[head:]}
	e = readEntry(&r)
	if r.Failed || len(r.Rest) != 0 || x.n > 0 && e.Key <= x.last && e.Key != "" || e.Key == "" && x.last != "" {
		return Entry{}, nil, fmt.Errorf("%w: key %d is malformed", ErrCorrupt, x.n)
	}
	x.last = e.Key
	x.n++
	return e, x.buf, nil
}

func (x *ExportedReader) cut(err error) error { return cut(fmt.Sprintf("key %d", x.n), err) }
