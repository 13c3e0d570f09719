// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// view is the state after some log entry. Immutable: readers hold one for as
// long as they like while later entries are applied to others.
type view struct {
	tree  tree
	stone graveyard
	// index is the partition's index: the number of commands applied.
	index uint64
	// changed is the index of the last change of any key.
	changed  uint64
	keys     int64
	settings Settings
	level    uint64 // 0 is the first
	// load is what a restore has brought so far, nil where none is under way.
	load *load
	// loaded is the index at which the newest load was put in force: that of keys whose own is 0.
	loaded uint64
	// tables have what is not a key, by tableID; held is made from the locks (lock.go).
	tables [tables]table
	held   table
	links  table // likewise, from sessions and the catalog (catalog_links.go)
	// bytes is the memory of the keys that are there, replaced that of all that
	// were written anew or deleted since the process began: about, not exactly.
	bytes, replaced int64
}

// StateMachine holds one partition. Apply, Snapshot and Restore are called by
// one goroutine at a time, as raft does; everything else by any goroutine at
// any time, and never waits.
type StateMachine struct {
	view  atomic.Pointer[view]
	fatal atomic.Pointer[error] // sticky: the first entry that failed

	// dedup belongs to the goroutine that applies.
	dedup  dedup
	buried stoneQueue // likewise
	ended  []Ended    // for TakeEnded; likewise
	scans  scanSet
	waits  waits
}

// New returns an empty state machine.
func New() *StateMachine {
	m := &StateMachine{dedup: newDedup()}
	m.view.Store(&view{stone: newGraveyard(0)})
	return m
}

// publish puts v in the view's place.
func (m *StateMachine) publish(v *view) {
	m.view.Store(v)
	m.scans.outrun(v)
}

// Index is the partition's index: one step per command ever applied.
func (m *StateMachine) Index() uint64 { return m.view.Load().index }

// Keys is the number of keys.
func (m *StateMachine) Keys() int64 { return m.view.Load().keys }

// Settings are the cluster settings that somebody set.
func (m *StateMachine) Settings() Settings { return m.view.Load().settings }

// Err is why the machine stopped, nil while it is well.
func (m *StateMachine) Err() error {
	if err := m.fatal.Load(); err != nil {
		return *err
	}
	return nil
}

// Apply applies one log entry, made by AppendBatch, and returns one result
// per command. The entry is not kept.
//
// An entry that does not decode stops the machine for good: nothing of the
// entry is applied, and this and every later call returns an error that wraps
// ErrStopped. Every replica stops at the same entry; to skip it on one and
// not on another would be to diverge in silence.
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
	// Two passes: the first proves that all of the entry decodes, so that the
	// second cannot stop half-way with the dedup table ahead of the keys.
	var f frame
	n := 0
	for rest := b; len(rest) > 0; n++ {
		if rest, err = f.decode(rest); err != nil {
			return nil, fmt.Errorf("command %d of the entry: %w", n, err)
		}
	}
	results := make([]Result, 0, n)
	t := begin(m.view.Load())
	t.changes.noted = m.waits.n.Load() > 0
	for len(b) > 0 {
		if b, err = f.decode(b); err != nil {
			return nil, err
		}
		results = append(results, m.once(t, &f))
	}
	m.publish(t.commit())
	m.waits.wake(&t.changes)
	m.ended = append(m.ended, t.ended...)
	return results, nil
}

// once applies a command that was not applied before and remembers its result.
func (m *StateMachine) once(t *txn, f *frame) Result {
	var o *origin
	if f.id.Origin != 0 {
		o = m.dedup.origin(f.id)
		if res, seen := o.lookup(f.id.Seq, t.index); seen {
			return res
		}
	}
	res := t.apply(f)
	m.buried.bury(t)
	if o != nil {
		o.remember(f.id.Seq, res)
	}
	m.dedup.expire(t.index)
	return res
}

// txn applies commands to a private copy of a view. Everything it can reach is
// its own or copy-on-write, so any goroutine may run a trial and discard it.
type txn struct {
	view
	loading bool // view.load is the transaction's own copy
	changes changes
	ended   []Ended
	deleted []stone // by the current command, for stoneQueue.bury

	catalogAt uint64 // the catalog's index for what a transaction changes
	still     bool   // the command has not taken a step of the partition's index
}

func begin(v *view) *txn {
	return &txn{view: *v}
}

func (t *txn) commit() *view {
	v := t.view
	v.tree.freeze()
	v.stone.commit()
	for i := range v.tables {
		v.tables[i].commit()
	}
	v.held.commit()
	v.links.commit()
	if t.loading {
		v.load.commit()
	}
	return &v
}

// apply is the meaning of every operation.
func (t *txn) apply(f *frame) Result {
	switch f.op {
	case OpLevel:
		t.raise(f.index)
		return Result{Index: t.index, OK: true}
	case OpAdvance:
		t.advance(f)
		return Result{Index: t.index, OK: true}
	case OpIdle:
		t.idle(f)
		return Result{Index: t.index, OK: true}
	case OpExpireDelay:
		t.expireDelay(f.key, f.index)
		return Result{Index: t.index, OK: true}
	}
	t.catalogAt = t.nextNews()
	if t.still = f.op >= OpCatalog && !f.keys; !t.still {
		t.index++
	}
	t.forgetLoad()
	res := Result{Index: t.index, OK: true}
	switch f.op {
	case OpPut:
		t.put(f.key, f.value, f.flags)
	case OpCAS:
		old, exists := t.tree.get(f.key)
		if res.OK = exists == (f.index != 0) && (!exists || t.of(old.modify) == f.index); res.OK {
			t.put(f.key, f.value, f.flags)
		}
	case OpDelete:
		t.delete(f.key)
	case OpDeleteCAS:
		old, exists := t.tree.get(f.key)
		if res.OK = !exists || t.of(old.modify) == f.index; res.OK && exists {
			t.delete(f.key)
		}
	case OpDeleteTree:
		t.deleteTree(f.key)
	case OpSettings:
		if t.level >= Level7 && f.flags&IfUnchanged != 0 && f.index != t.settings.Index {
			res.OK = false
			break
		}
		next, err := t.settings.change(f.settings, t.index, t.Level())
		if err != nil {
			res.OK, res.Message = false, err.Error()
			res.Code = CodeBadValue
			if errors.Is(err, ErrUnknownSetting) {
				res.Code = CodeUnknownSetting
			}
			break
		}
		t.settings = next
	case OpBarrier:
	case OpLoad:
		t.addToLoad(f, &res)
	case OpSwitch:
		t.switchToLoad(f, &res)
	case OpSession:
		t.newSession(f, &res)
	case OpEndSession:
		t.endSession(f.key)
	case OpLock:
		if res.OK, res.Message = t.lock(f.key, f.value, f.flags, f.session); res.Message != "" {
			res.Code = CodeNoSession
		}
	case OpUnlock:
		res.OK = t.unlock(f.key, f.value, f.flags, f.session)
	case OpTxn:
		t.transact(f, &res)
	case OpCatalog, OpObjects:
		t.transact(f, &res)
		res.Index = t.index
	}
	return res
}

func (t *txn) put(key, value []byte, flags uint64) {
	t.write(item{key: key, value: value, flags: flags})
}

// write writes a key at the transaction's index. The item's lock is added to the one that the key has.
func (t *txn) write(it item) {
	it.create, it.modify = t.index, t.index
	if old, existed := t.tree.get(it.key); existed {
		it.create = t.of(old.create)
		it.lock += old.lock
		t.lose(itemBytes(old.key, old.value))
	} else {
		t.keys++
		it.lock += t.takeLockIndex(it.key)
	}
	t.tree.put(it)
	t.bytes += itemBytes(it.key, it.value)
	t.note(it.key)
}

// note says that a key is another one than before.
func (t *txn) note(key []byte) {
	t.changed = t.index
	if t.changes.noted {
		t.changes.keys = append(t.changes.keys, key)
	}
}

// lose counts what the tree no longer has.
func (t *txn) lose(bytes int64) {
	t.bytes -= bytes
	t.replaced += bytes
}

func (t *txn) delete(key []byte) {
	old, existed := t.tree.get(key)
	if !existed {
		return
	}
	t.tree.delete(key)
	t.keys--
	t.lose(itemBytes(key, old.value))
	t.note(key)
	t.release(key)
	t.deleted = append(t.deleted, stone{string(key), t.index})
}

func (t *txn) deleteTree(prefix []byte) {
	var n, bytes int64
	for it := range t.tree.under(prefix) {
		n++
		bytes += itemBytes(it.key, it.value)
	}
	if n == 0 {
		return
	}
	t.tree.deletePrefix(prefix)
	t.keys -= n
	t.lose(bytes)
	t.changed = t.index
	t.changes.trees = append(t.changes.trees, prefix)
	t.releaseTree(prefix)
	if len(prefix) == 0 {
		t.stone.floor = t.index // any key may have been there
		return
	}
	t.deleted = append(t.deleted, stone{string(prefix), t.index})
}
