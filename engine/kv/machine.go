// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// A state is all data after a log entry. It is immutable, so readers may retain it while later entries are applied.
type state struct {
	tree  btree.Tree
	stone tombstones
	// index is the partition's index: the number of commands applied.
	index uint64
	// changed is the index of the last change of any key, or of permissions.
	changed  uint64
	keys     int64
	settings Settings
	level    uint64 // 0 means formatlevel.V1
	// permissions is a lower bound for the index of every list.
	permissions permissionIndexes
	// load holds the staged keys of a restore in progress, or is nil.
	load *load
	// loaded is the index of the latest OpSwitch. It is the index of keys that store 0.
	loaded uint64
	// stage holds the edits of a large revert in progress, or is nil.
	stage *stage
	// history is nil while it is disabled.
	history *undo.Log
	// tables holds all state other than keys, by tableID. held is derived from the lock table (lock.go).
	tables [tables]table
	held   table
	links  links // derived from sessions and the catalog (catalog_links.go)
	// catalog is derived from the catalog's tables and the ACL objects. In a txn it is outdated until commit.
	catalog catalogIndex
	// bytes estimates the memory of the current keys, and replaced that of all keys overwritten or deleted since the
	// process started.
	bytes, replaced int64
}

// A StateMachine holds one partition. Apply, Snapshot and Restore must be called by one goroutine at a time, as raft
// does. Reads are safe for concurrent use, and do not wait for those calls.
type StateMachine struct {
	state atomic.Pointer[state]
	fatal atomic.Pointer[error] // sticky error of the first entry that failed

	// dedup, buried and ended belong to the goroutine that calls Apply.
	dedup  dedup
	buried tombstoneQueue
	ended  []Ended // returned by TakeEnded
	// notices and commands belong to it too, and are replaced by each entry.
	notices  []Notice
	commands []Run
	scans    scanSet
	waits    waits

	authors authors // belongs to Apply

	// scratch belongs to Apply, and is zero between calls. The functions in opDefs receive pointers to its fields, so
	// local variables would cost two allocations for each entry.
	scratch struct {
		txn   txn
		frame frame
	}
}

// New returns an empty state machine.
func New() *StateMachine {
	m := &StateMachine{dedup: newDedup()}
	m.state.Store(&state{stone: newTombstones(0)})
	return m
}

// publish makes v the current state.
func (m *StateMachine) publish(v *state) {
	m.state.Store(v)
	m.scans.outrun(v)
}

// Index returns the partition's index, which advances by one per command; see Op for the exceptions.
func (m *StateMachine) Index() uint64 { return m.state.Load().index }

// Keys is the number of keys.
func (m *StateMachine) Keys() int64 { return m.state.Load().keys }

// Settings returns the cluster settings that were set explicitly.
func (m *StateMachine) Settings() Settings { return m.state.Load().settings }

// Err returns the error that stopped the state machine, or nil.
func (m *StateMachine) Err() error {
	if err := m.fatal.Load(); err != nil {
		return *err
	}
	return nil
}

// Apply applies one log entry, as encoded by AppendBatch, and returns one result per command. It does not retain entry.
//
// An entry that cannot be decoded stops the state machine. None of the entry is applied, and this and every later call
// returns an error that wraps ErrStopped. Every replica stops at the same entry, because skipping it on only some would
// cause silent divergence.
func (m *StateMachine) Apply(entry []byte) ([]Result, error) {
	if err := m.Err(); err != nil {
		return nil, err
	}
	results, err := m.apply(entry)
	if err != nil {
		err = fmt.Errorf("%w after index %d: %w", ErrStopped, m.Index(), err)
		m.fatal.Store(&err)
		return nil, err
	}
	return results, nil
}

func (m *StateMachine) apply(entry []byte) ([]Result, error) {
	b, err := batchBody(entry)
	if err != nil {
		return nil, err
	}
	// Decode the whole entry first, so that the second pass cannot stop halfway with the dedup table ahead of the keys.
	t, f := &m.scratch.txn, &m.scratch.frame
	defer func() { *t, *f = txn{}, frame{} }()
	n := 0
	for rest := b; len(rest) > 0; n++ {
		if rest, err = f.decode(rest); err != nil {
			return nil, fmt.Errorf("command %d of the entry: %w", n, err)
		}
	}
	results := make([]Result, n)
	*t = *begin(m.state.Load())
	t.changes.noted = m.waits.n.Load() > 0
	t.now = batchTime(entry)
	m.commands = m.commands[:0]
	for i := range results {
		if b, err = f.decode(b); err != nil {
			return nil, err
		}
		m.applyOnce(t, f, &results[i])
	}
	m.publish(t.commit())
	m.waits.wake(&t.changes)
	m.ended = append(m.ended, t.ended...)
	m.notices = t.notices
	return results, nil
}

// applyOnce applies a command and records its result. For a retry, it sets res to the recorded result.
func (m *StateMachine) applyOnce(t *txn, f *frame, res *Result) {
	var o *origin
	if f.id.Origin != 0 {
		o = m.dedup.origin(f.id)
		if first, seen := o.lookup(f.id.Seq, t.index); seen {
			*res = first
			return
		}
	}
	noticed := len(t.notices)
	if t.stage == nil {
		t.apply(f, res)
	} else {
		t.applyBesideStage(f, res)
	}
	m.buried.bury(t)
	recorded := t.recorded
	if t.history != nil {
		m.addToHistory(t, f)
	}
	m.completeNotices(t, f, noticed, recorded)
	if f.op == OpRevert && res.OK {
		t.reportReverted(res)
	}
	if o != nil {
		o.remember(f.id.Seq, *res)
	}
	m.dedup.expire(t.index)
	if t.level >= formatlevel.V10 {
		m.dedup.evict(f.id.Origin)
	}
}

// txn applies commands to a private copy of a state. Everything it can reach is
// its own or copy-on-write, so any goroutine may run a trial and discard it.
type txn struct {
	state
	loading bool // state.load is the transaction's own copy
	changes changes
	ended   []Ended
	notices []Notice
	removal removal     // by the current command, for its notice
	deleted []tombstone // by the current command, for tombstoneQueue.bury

	now         uint64         // the time of the entry in microseconds, or 0
	recorded    []*undo.Record // by the current command, for StateMachine.addToHistory
	reverted    *Reverted      // by the current command, for reportReverted
	ownsHistory bool           // state.history is the transaction's own copy

	catalogAt      uint64 // the catalog index that the current command's changes get
	seconds        uint64 // the Unix time of the current transaction, or 0
	indexUnchanged bool   // the command has not advanced the partition's index
	keepUnchanged  bool   // Command.KeepUnchanged of the current command
	migrates       bool   // the current command is an OpObjects, with which only a migration locks keys

	initial  *state   // the state at begin
	base     *state   // what the catalog's index reflects; it differs between replicas, so no command may read it
	touched  []rowRef // the indexed rows that were written or deleted; the names alias the entry or the tables
	switched bool     // a restore has replaced the catalog
}

func begin(v *state) *txn {
	return &txn{state: *v, initial: v, base: v}
}

func (t *txn) commit() *state {
	v := t.state
	v.tree.Freeze()
	v.stone.commit()
	for i := range v.tables {
		v.tables[i].commit()
	}
	v.held.commit()
	v.links.tree.Freeze()
	if t.switched {
		v.catalog = newCatalogIndex(&v)
	} else if len(t.touched) > 0 {
		v.catalog.update(t.base, &v, t.touched)
	}
	if t.loading {
		v.load.commit()
	}
	return &v
}

// apply executes one command.
func (t *txn) apply(f *frame, res *Result) {
	def := &opDefs[f.op]
	t.keepUnchanged, t.migrates = f.keepUnchanged, f.op == OpObjects
	if def.index != indexUnmanaged {
		t.catalogAt = t.nextCatalogIndex()
		if t.indexUnchanged = def.index == indexIfKeys && !f.keys; !t.indexUnchanged {
			t.index++
		}
		t.expireLoad()
	}
	*res = Result{Index: t.index, OK: true}
	def.apply(t, f, res)
	if def.index != indexAdvances {
		res.Index = t.index
	}
}

// advanceIndex gives the current command an index of the partition, unless it has one.
func (t *txn) advanceIndex() {
	if t.indexUnchanged {
		t.indexUnchanged = false
		t.index++
	}
}

func (t *txn) applyPut(f *frame, _ *Result) { t.put(f.key, f.value, f.flags) }

func (t *txn) applyCAS(f *frame, res *Result) {
	old, exists := t.tree.Get(f.key)
	if res.OK = exists == (f.index != 0) && (!exists || t.of(old.Modify) == f.index); res.OK {
		t.put(f.key, f.value, f.flags)
	}
}

func (t *txn) applyDelete(f *frame, _ *Result) { t.delete(f.key) }

func (t *txn) applyDeleteCAS(f *frame, res *Result) {
	old, exists := t.tree.Get(f.key)
	if res.OK = !exists || t.of(old.Modify) == f.index; res.OK && exists {
		t.delete(f.key)
	}
}

func (t *txn) applyDeleteTree(f *frame, res *Result) {
	if f.flags&UnlessLocked != 0 && t.level >= unlessLockedLevel && t.holdsUnder(f.key) {
		res.OK = false
		return
	}
	t.deleteTree(f.key)
}

// put writes a key whose lock does not change.
func (t *txn) put(key, value []byte, flags uint64) {
	if t.keepUnchanged {
		old, exists := t.tree.Get(key)
		if exists && old.Flags == flags && string(old.Value) == string(value) {
			return
		}
	}
	t.write(undo.Set, btree.Item{Key: key, Value: value, Flags: flags})
}

// write writes a key at the transaction's index. it.lock is added to the key's existing LockIndex.
func (t *txn) write(action undo.Action, it btree.Item) {
	it.Create, it.Modify = t.index, t.index
	old, existed := t.tree.Get(it.Key)
	if t.history != nil {
		t.record(action, it.Key, old, existed)
	}
	if existed {
		it.Create = t.of(old.Create)
		it.Lock += old.Lock
		t.subtractBytes(btree.ItemBytes(old.Key, old.Value))
	} else {
		t.keys++
		it.Lock += t.takeLockIndex(it.Key)
	}
	t.tree.Put(it)
	t.bytes += btree.ItemBytes(it.Key, it.Value)
	t.markKeyChanged(it.Key)
}

// markKeyChanged records that a key has changed.
func (t *txn) markKeyChanged(key []byte) {
	t.changed = t.index
	if t.changes.noted {
		t.changes.keys = append(t.changes.keys, key)
	}
}

// subtractBytes accounts for bytes that were removed from the tree.
func (t *txn) subtractBytes(bytes int64) {
	t.bytes -= bytes
	t.replaced += bytes
}

func (t *txn) delete(key []byte) { t.deleteAs(undo.Delete, key) }

func (t *txn) deleteAs(action undo.Action, key []byte) {
	old, existed := t.tree.Get(key)
	if !existed {
		return
	}
	if t.history != nil {
		t.record(action, key, old, true)
	}
	if action == undo.Delete && t.holder(key) == nil {
		t.removal.add(key)
	}
	t.tree.Delete(key)
	t.keys--
	t.subtractBytes(btree.ItemBytes(key, old.Value))
	t.markKeyChanged(key)
	if old.Flags != semaphoreFlags || !t.hasLeftSemaphore(key) {
		t.noticeDeletedLock(key)
	}
	t.release(key)
	t.deleted = append(t.deleted, tombstone{string(key), t.index})
}

func (t *txn) deleteTree(prefix []byte) {
	var n, bytes int64
	for it := range t.tree.Under(prefix) {
		n++
		bytes += btree.ItemBytes(it.Key, it.Value)
	}
	if n == 0 {
		return
	}
	t.recordSweep(undo.DeleteTree, prefix, n, bytes)
	t.tree.DeletePrefix(prefix)
	t.keys -= n
	t.subtractBytes(bytes)
	t.changed = t.index
	t.changes.trees = append(t.changes.trees, prefix)
	t.notice(Notice{Kind: api.TimelineDeletion, Name: string(prefix), Count: n})
	t.releaseTree(prefix)
	if len(prefix) == 0 {
		t.stone.floor = t.index // a tombstone for every key
		return
	}
	t.deleted = append(t.deleted, tombstone{string(prefix), t.index})
}
