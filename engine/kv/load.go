// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// A restore replaces all keys at once, although they do not fit a log entry: OpLoad
// brings them into a place beside the keys, some at a time, and OpSwitch puts that in
// the keys' place. Readers see the old keys or the new ones. It is all in the log, like
// any other change, so that a server which was away, or has just joined, does the same.
//
// Indexes only rise. The keys have that of the switch, whatever they had where they come from.
// Settings stay, and so do the results of earlier commands. For locks see load_locks.go, and for
// ACLs load_acl.go.

// loadIdle is how many indexes may pass without a load's being heard of before it is
// forgotten: whoever was at it is gone.
const loadIdle = 100_000

// maxLoadBytes is the most that OpLoad brings at a time: the largest key.
const maxLoadBytes = MaxValueBytes + MaxKeyBytes + 64

// load is what was brought so far. Immutable in a published view.
type load struct {
	name  string
	tree  tree // create and modify are 0
	keys  uint64
	bytes int64  // as view.bytes
	sum   uint32 // see LoadSum
	heard uint64 // the partition's index when the load was last heard of
	last  string // the last key
	// rows is how many of keys are rows, which are in tables.
	rows   uint64
	tables [tables]table
}

// LoadSum is the sum of a load's keys with more that follow them; the first sum is 0.
func LoadSum(sum uint32, exported []byte) uint32 { return crc32.Update(sum, castagnoli, exported) }

// AppendLoadSum appends a sum as OpSwitch has it.
func AppendLoadSum(dst []byte, sum uint32) []byte { return binary.LittleEndian.AppendUint32(dst, sum) }

// onlyEmpty follows the sum in an OpSwitch that is to replace no key.
const onlyEmpty = 1

// AppendOnlyEmpty appends to the value of an OpSwitch that it is refused where there are keys.
func AppendOnlyEmpty(dst []byte) []byte { return append(dst, onlyEmpty) }

func (c *Command) validateLoad() error {
	if len(c.Value) > maxLoadBytes {
		return fmt.Errorf("%w: a restore chunk has %d bytes, the limit is %d", ErrInvalid, len(c.Value), maxLoadBytes)
	}
	return nil
}

// of is an index of a key: one that came with the newest load has none of its own, since
// nobody could know the switch's before, and the switch looks at no key.
func (v *view) of(index uint64) uint64 {
	if index == 0 {
		return v.loaded
	}
	return index
}

// dated is an item with the indexes that others are told.
func (v *view) dated(it item) item {
	it.create, it.modify = v.of(it.create), v.of(it.modify)
	return it
}

func noLoad(res *Result, format string, args ...any) {
	*res = Result{Index: res.Index, Code: CodeNoLoad, Message: fmt.Sprintf(format, args...)}
}

// addToLoad applies OpLoad.
func (t *txn) addToLoad(f *frame, res *Result) {
	switch {
	case f.index == 0:
		t.load, t.loading = &load{name: string(f.key)}, true
	case t.load == nil || t.load.name != string(f.key):
		noLoad(res, "the restore cannot go on: another one was started, or it expired after %d other commands", loadIdle)
		return
	case f.index < t.load.keys: // sent again by who had no answer: it has these keys
		return
	case f.index > t.load.keys:
		noLoad(res, "the restore cannot go on: it has %d keys, but %d were sent", t.load.keys, f.index)
		return
	}
	if !t.loading {
		next := *t.load
		t.load, t.loading = &next, true
	}
	t.load.heard = t.index
	t.load.sum = LoadSum(t.load.sum, f.value)
	for r := (reader{b: f.value}); len(r.b) > 0; {
		one := reader{b: r.bytes()}
		it := one.item()
		bad := r.failed || one.failed || len(one.b) > 0
		if !bad && len(it.key) == 0 && len(t.load.last) == 0 {
			bad = !t.load.addRow(it.value)
		} else {
			bad = bad || t.load.keys > 0 && string(it.key) <= t.load.last
		}
		if bad {
			t.load, t.loading = nil, false
			noLoad(res, "the restore was aborted: the data after its first keys is malformed or out of order")
			return
		}
		if len(it.key) == 0 {
			continue
		}
		it.create, it.modify = 0, 0
		t.load.add(it)
	}
}

// add adds a key that is behind all others.
func (l *load) add(it item) {
	l.tree.put(it)
	l.keys++
	l.bytes += itemBytes(it.key, it.value)
	l.last = string(it.key)
}

// addRow adds a row, and tells whether it is one.
func (l *load) addRow(b []byte) bool {
	r := reader{b: b}
	t, name, one, err := r.row()
	if err != nil || len(r.b) > 0 || t >= archivedTables {
		return false
	}
	one.create, one.modify = 0, 0
	l.tables[t].restore(name, one)
	l.keys++
	l.rows++
	return true
}

// commit makes what was brought immutable.
func (l *load) commit() {
	l.tree.freeze()
	for i := range l.tables {
		l.tables[i].commit()
	}
}

// switchToLoad applies OpSwitch.
func (t *txn) switchToLoad(f *frame, res *Result) {
	l := t.load
	if l == nil || l.name != string(f.key) {
		noLoad(res, "the keys are as they were: another restore was started, or this one expired after %d other commands", loadIdle)
		return
	}
	t.load, t.loading = nil, false
	sum := AppendLoadSum(nil, l.sum)
	if string(f.value) == string(AppendOnlyEmpty(sum)) {
		if t.keys > 0 {
			noLoad(res, "the keys are as they were: %d exist, but the restore requires an empty partition", t.keys)
			return
		}
		f.value = sum
	}
	if l.keys != f.index || string(f.value) != string(sum) {
		noLoad(res, "the keys are as they were: %d keys arrived, but %d were sent", l.keys, f.index)
		return
	}
	old := t.view
	keepACLs := t.level >= strictLevel && f.flags&KeepACLs != 0
	t.lose(t.bytes)
	t.tree, t.keys, t.bytes = l.tree, int64(l.keys-l.rows), l.bytes //nolint:gosec // a number of keys in memory
	catalogAt := t.nextNews()
	for i := range archivedTables {
		if i == tableACL && keepACLs {
			continue
		}
		if t.tables[i].changed > 0 || l.tables[i].rows != nil || l.tables[i].txn != nil {
			at := t.index
			if i >= tableNodes {
				at = catalogAt
			}
			t.tables[i] = l.tables[i]
			t.tables[i].changed, t.tables[i].loaded = at, at
		}
	}
	t.tables[tableIdle] = table{}
	t.forgetNews(catalogAt)
	t.holdAll()
	t.delayDisplacedLocks(&old)
	if t.level >= strictLevel {
		t.releaseDelayed()
		t.keepLockIndexes(&old)
		t.keepBootstrap(&old, catalogAt)
	}
	t.changes.all = true
	t.loaded, t.changed = t.index, t.index
	// Any key may be gone: whoever waits for a list to change looks again.
	t.stone = newGraveyard(t.index)
}

// forgetLoad gives a load up that nobody ends.
func (t *txn) forgetLoad() {
	if t.load != nil && t.load.heard+loadIdle < t.index {
		t.load, t.loading = nil, false
	}
}

// write writes the load's records. b is memory to use.
func (l *load) write(sw *snapshotWriter, b []byte) {
	b = binary.AppendUvarint(appendString(b[:0], l.name), l.heard)
	sw.record(recordLoad, AppendLoadSum(b, l.sum))
	for i := range l.tables {
		b = l.tables[i].write(sw, recordLoadRow, tableID(i), b)
	}
	sw.items(recordLoaded, &view{tree: l.tree})
}
