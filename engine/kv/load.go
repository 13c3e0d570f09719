// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A restore replaces all keys atomically, although they do not fit in one log entry. OpLoad stages them in chunks, and
// OpSwitch swaps the staged keys in. Readers see either the old keys or the new ones. The whole restore is in the log,
// so a server that was down or has just joined replays it like any other change.
//
// Indexes never decrease: restored keys get the index of the switch, whatever their index was in the source cluster.
// Settings and the results of earlier commands are kept. For locks see load_locks.go, and for ACLs KeepACLs and
// revoked.go.

// loadIdle is the number of indexes after which a load without new chunks is discarded as abandoned.
const loadIdle = 100_000

// maxLoadBytes limits the value of one OpLoad. It fits the largest key with its value.
const maxLoadBytes = MaxValueBytes + MaxKeyBytes + 64

// A load holds the keys staged so far. It is immutable in a published state.
type load struct {
	name       string
	tree       btree.Tree // create and modify are 0
	keys       uint64
	bytes      int64  // as state.bytes
	sum        uint32 // see LoadSum
	lastActive uint64 // the partition's index at the latest chunk
	last       string // the last key
	// rows is the part of keys that counts table rows, which are stored in tables.
	rows   uint64
	tables [tables]table
	// catalog and links index the catalog's rows as they arrive, so that the switch need not visit them all. They are
	// complete only if indexed is set. Otherwise, as for a load from a snapshot, the switch builds the same ones.
	catalog catalogIndex
	links   links
	indexed bool
}

// LoadSum updates a load's checksum with more exported keys. The initial sum is 0.
func LoadSum(sum uint32, exported []byte) uint32 { return crc32.Update(sum, castagnoli, exported) }

// AppendLoadSum appends a checksum in the encoding that OpSwitch expects.
func AppendLoadSum(dst []byte, sum uint32) []byte { return binary.LittleEndian.AppendUint32(dst, sum) }

// onlyEmpty follows the checksum in an OpSwitch that requires a partition without keys.
const onlyEmpty = 1

// AppendOnlyEmpty marks the value of an OpSwitch, so that the switch is rejected if any key exists.
func AppendOnlyEmpty(dst []byte) []byte { return append(dst, onlyEmpty) }

func (c *Command) validateLoad() error { return c.validateChunk(maxLoadBytes) }

func (c *Command) validateChunk(limit int) error {
	if len(c.Value) > limit {
		return fmt.Errorf("%w: a restore chunk has %d bytes, the limit is %d", ErrInvalid, len(c.Value), limit)
	}
	return nil
}

// of resolves a stored index of a key. Keys from the latest load store 0, which means the index of the switch: that
// index is unknown while they are staged, and the switch does not visit each key.
func (v *state) of(index uint64) uint64 {
	if index == 0 {
		return v.loaded
	}
	return index
}

// withIndexes returns the item with its indexes resolved, as clients see them.
func (v *state) withIndexes(it btree.Item) btree.Item {
	it.Create, it.Modify = v.of(it.Create), v.of(it.Modify)
	return it
}

func noLoad(res *Result, format string, args ...any) {
	*res = Result{Index: res.Index, Code: CodeNoLoad, Message: fmt.Sprintf(format, args...)}
}

// addToLoad applies OpLoad.
func (t *txn) addToLoad(f *frame, res *Result) {
	switch {
	case f.index == 0:
		t.load, t.loading = &load{name: string(f.key), indexed: true}, true
	case t.load == nil || t.load.name != string(f.key):
		noLoad(res, "the restore cannot go on: another one was started, or it expired after %d other commands", loadIdle)
		return
	case f.index < t.load.keys: // a retry of a chunk that is already staged
		return
	case f.index > t.load.keys:
		noLoad(res, "the restore cannot go on: it has %d keys, but %d were sent", t.load.keys, f.index)
		return
	}
	if !t.loading {
		next := *t.load
		t.load, t.loading = &next, true
	}
	t.load.lastActive = t.index
	t.load.sum = LoadSum(t.load.sum, f.value)
	for r := (wire.Reader{Rest: f.value}); len(r.Rest) > 0; {
		one := wire.Reader{Rest: r.Bytes()}
		it := btree.ReadItem(&one)
		bad := r.Failed || one.Failed || len(one.Rest) > 0
		if !bad && len(it.Key) == 0 && len(t.load.last) == 0 {
			bad = !t.load.addRow(it.Value)
		} else {
			bad = bad || t.load.keys > 0 && string(it.Key) <= t.load.last
		}
		if bad {
			t.load, t.loading = nil, false
			noLoad(res, "the restore was aborted: the data after its first keys is malformed or out of order")
			return
		}
		if len(it.Key) == 0 {
			continue
		}
		it.Create, it.Modify = 0, 0
		t.load.add(it)
	}
}

// add adds a key, which must sort after all others.
func (l *load) add(it btree.Item) {
	l.tree.Put(it)
	l.keys++
	l.bytes += btree.ItemBytes(it.Key, it.Value)
	l.last = string(it.Key)
}

// addRow adds an encoded row, and reports whether it is valid.
func (l *load) addRow(b []byte) bool {
	r := wire.Reader{Rest: b}
	t, name, one, err := readRow(&r)
	if err != nil || len(r.Rest) > 0 || !t.exported() {
		return false
	}
	one.create, one.modify = 0, 0
	index := l.indexed && slices.Contains(indexedTables[:], t)
	if index && l.conflicts(t, name, one) {
		index, l.indexed, l.catalog, l.links = false, false, catalogIndex{}, links{}
	}
	l.tables[t].restore(name, one)
	if index {
		l.catalog.add(t, name, l.tables[t].get(name))
		l.links.addRow(t, name, one)
	}
	l.keys++
	l.rows++
	return true
}

// conflicts reports whether a row of the catalog repeats the name of a staged row, or the ID of a staged node. The links
// would then depend on the order of the rows, but commands read them, so they must be the same on every server.
func (l *load) conflicts(t tableID, name []byte, r *row) bool {
	return l.tables[t].get(name) != nil || t == tableNodes && l.links.hasNodeID(rowOf(t, r).ref)
}

// commit makes the staged data immutable.
func (l *load) commit() {
	l.tree.Freeze()
	l.catalog.entries.Freeze()
	l.links.tree.Freeze()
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
	indexed := l.indexed && !t.loading // chunks of this entry are not immutable yet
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
	old := t.state
	keepACLs := t.level >= strictLevel && f.flags&KeepACLs != 0
	t.recordSweep(undo.Switch, nil, t.keys, t.bytes)
	t.subtractBytes(t.bytes)
	t.tree, t.keys, t.bytes = l.tree, int64(l.keys-l.rows), l.bytes
	catalogAt := t.nextCatalogIndex()
	for id := range tables {
		current, staged := &t.tables[id], &l.tables[id]
		switch def := &tableDefs[id]; {
		case def.restore == restoreClears:
			*current = table{}
		case !id.exported(), id == tableACL && keepACLs:
		case current.changed > 0 || staged.rows != nil || staged.txn != nil:
			at := t.index
			if def.catalog {
				at = catalogAt
			}
			*current = *staged
			current.changed, current.loaded = at, at
		}
	}
	if t.level >= revocationLevel {
		t.mergeRevocations(&old, &l.tables[tableACL])
	}
	t.markAllRemoved(catalogAt)
	if indexed {
		t.adoptIndexes(l)
	} else {
		t.rebuildIndexes()
		t.switched = true
	}
	t.delayDisplacedLocks(&old)
	if t.level >= strictLevel {
		t.releaseDelayed()
		t.keepLockIndexes(&old)
		t.keepLockTimes(&old)
		t.keepBootstrap(&old, catalogAt)
	}
	t.notice(Notice{Kind: api.TimelineRestore, Count: t.keys})
	t.changes.all = true
	t.loaded, t.changed = t.index, t.index
	// Any key may have been removed, so raise the index of every list.
	t.stone = newTombstones(t.index)
}

// adoptIndexes is like rebuildIndexes, but takes the catalog's links and index from the load whose tables it has.
func (t *txn) adoptIndexes(l *load) {
	t.rebuildHeld()
	t.links = l.links
	t.linkOthers()
	t.catalog = catalogIndex{entries: l.catalog.entries, recentFloor: t.news().changed}
	t.base, t.touched = &state{tables: l.tables}, nil // the rest of the entry updates the index from this state

	// The load has not indexed its ACL objects, because the restore may keep the current ones, or omit revoked ones.
	t.base.tables[tableACL] = table{}
	for _, name := range namesIn(&t.tables[tableACL], "") {
		t.touched = append(t.touched, rowRef{tableACL, name})
	}
}

// expireLoad discards an abandoned load.
func (t *txn) expireLoad() {
	if t.load != nil && t.load.lastActive+loadIdle < t.index {
		t.load, t.loading = nil, false
	}
}

// write writes the load's snapshot records. b is a scratch buffer.
func (l *load) write(sw *snapshotWriter, b []byte) {
	b = binary.AppendUvarint(wire.AppendString(b[:0], l.name), l.lastActive)
	sw.record(recordLoad, AppendLoadSum(b, l.sum))
	for i := range l.tables {
		b = l.tables[i].write(sw, recordLoadRow, tableID(i), b)
	}
	sw.items(recordLoaded, &state{tree: l.tree})
}

// KeepACLs in the Flags of an OpSwitch keeps the current tokens, policies and roles instead of
// restoring those of the load. It needs level 6.
const KeepACLs = 1

// BootstrapName is the ACL object that records that the ACL system was bootstrapped.
const BootstrapName = "bootstrap"

// keepBootstrap carries the bootstrap record over a restore. Without it, any client could
// create a management token.
func (t *txn) keepBootstrap(old *state, index uint64) {
	name := []byte(BootstrapName)
	if r := old.tables[tableACL].get(name); r != nil && t.tables[tableACL].get(name) == nil {
		t.tables[tableACL].put(name, r.value, index)
	}
}

// ACLObjectOf returns the ACL object in a row from ExportedReader, without its indexes. ok is false for any other row.
func ACLObjectOf(row *Entry) (o Object, ok bool) {
	t, name, one, err := readRow(&wire.Reader{Rest: row.Value})
	if err != nil || t != tableACL {
		return Object{}, false
	}
	fields := rowOf(t, one)
	return Object{Name: string(name), Alias: string(fields.ref), Session: string(fields.session), JSON: fields.json}, true
}

// ExportACLObject returns an ACL object in the encoding of an export, for a load. It must precede the keys.
func ExportACLObject(o *Object) []byte {
	return appendExportedRow(nil, tableACL, []byte(o.Name), &row{value: objectValue(o)})
}
