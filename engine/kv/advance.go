// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A migration continues the indexes of another cluster, so that its clients never see one decrease. The value of OpAdvance is:
//
//	str key │ uv LockIndex │ …

// maxAdvance leaves room for every later write below 2^53, the largest integer that all JSON parsers keep.
const maxAdvance = 1 << 52

// advanceQueries in the Flags of OpAdvance also raises the index of every list and of every missing key.
const advanceQueries = 1

// Advance returns the command after which all writes have an index above index. It also raises the LockIndex of the keys
// in locks, which need not exist yet.
func Advance(index uint64, locks []Entry) Command {
	c := Command{Op: OpAdvance, Index: index}
	for i := range locks {
		c.Value = binary.AppendUvarint(wire.AppendString(c.Value, locks[i].Key), locks[i].LockIndex)
	}
	return c
}

// AdvanceQueries is like Advance, and also raises the index of every query, except those for one existing key.
func AdvanceQueries(index uint64) Command {
	return Command{Op: OpAdvance, Index: index, Flags: advanceQueries}
}

func (c *Command) validateAdvance() error {
	highest := c.Index
	for r := (wire.Reader{Rest: c.Value}); len(r.Rest) > 0; {
		key, lock := r.Bytes(), r.Uvarint()
		if r.Failed || len(key) == 0 || len(key) > MaxKeyBytes {
			return fmt.Errorf("%w: a lock index needs a key of 1 to %d bytes", ErrInvalid, MaxKeyBytes)
		}
		highest = max(highest, lock)
	}
	if highest > maxAdvance {
		return fmt.Errorf("%w: the index %d is above the limit of %d", ErrInvalid, highest, uint64(maxAdvance))
	}
	return nil
}

// advance applies OpAdvance.
func (t *txn) advance(f *frame, _ *Result) {
	t.index = max(t.index, f.index) + 1
	at := max(t.nextCatalogIndex(), f.index+1)
	t.news().changed = at
	t.changes.tables[tableNews] = true
	for r := (wire.Reader{Rest: f.value}); len(r.Rest) > 0; {
		key, lock := r.Bytes(), r.Uvarint()
		if r.Failed {
			break
		}
		t.keepLockIndex(key, max(lock, t.takeLockIndex(key)), t.holder(key))
	}
	if f.flags&advanceQueries == 0 {
		return
	}
	t.changed, t.stone, t.changes.all = t.index, newTombstones(t.index), true
	t.tables[tableSessions].changed = t.index
	for _, table := range catalogTables {
		t.tables[table].changed = at
	}
	var names [][]byte
	t.news().walk(nil, func(name []byte, _ *row) bool {
		names = append(names, name)
		return false
	})
	for _, name := range names {
		t.news().put(name, nil, at)
	}
	t.markAllRemoved(at)
}
