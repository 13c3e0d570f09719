// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// A locked key has a row in the lock table with the ID of the session that holds it, and since when (lock_time.go). Locks
// are advisory: a plain write to the key succeeds and keeps the lock.
//
// state.held is the reverse index, named ID/key, so that invalidating a session visits only its own keys. It is rebuilt
// from the lock table and never stored.

const (
	// UnlessLocked in the Flags of OpDeleteTree makes it fail if a session holds one of the keys. It has no effect below
	// unlessLockedLevel.
	UnlessLocked      = 1
	unlessLockedLevel = formatlevel.V18

	// semaphoreFlags are those with which Consul's clients mark the keys of a semaphore.
	semaphoreFlags = 0xe0f69a2baa414de0
)

// ofSemaphore reports whether a version, which may be nil, is a key of a semaphore. No session holds the one that lists the holders,
// but an earlier list would give their slots to others.
func ofSemaphore(v *Version) bool { return v != nil && v.Flags == semaphoreFlags }

// ofSession reports whether a version, which may be nil, is one that an undo must neither replace nor bring back.
func ofSession(v *Version) bool { return v != nil && v.Locked || ofSemaphore(v) }

// noSession returns Consul's error text for a missing session. Clients match on it.
func noSession(id []byte) string { return fmt.Sprintf("invalid session %q", id) }

// holder returns the ID of the session that holds a key, or nil.
func (v *state) holder(key []byte) []byte {
	if r := v.tables[tableLocks].get(key); r != nil {
		return sessionOfLock(r)
	}
	return nil
}

// holdsUnder reports whether a session holds a key with a prefix.
func (v *state) holdsUnder(prefix []byte) (held bool) {
	v.tables[tableLocks].walk(prefix, func([]byte, *row) bool {
		held = true
		return true
	})
	return held
}

func heldName(session, key []byte) []byte {
	name := make([]byte, 0, len(session)+1+len(key))
	return append(append(append(name, session...), '/'), key...)
}

// hold records that a session holds a key.
func (t *txn) hold(key, session []byte) {
	t.tables[tableLocks].put(key, t.lockValue(session), t.index)
	t.held.put(heldName(session, key), nil, t.index)
}

// release removes the lock on a key, if any.
func (t *txn) release(key []byte) {
	if id := t.holder(key); id != nil {
		t.held.delete(heldName(id, key), t.index)
		t.tables[tableLocks].delete(key, t.index)
	}
}

// releaseTree removes the locks on all keys under a prefix.
func (t *txn) releaseTree(prefix []byte) {
	var keys [][]byte
	t.tables[tableLocks].walk(prefix, func(key []byte, _ *row) bool {
		keys = append(keys, key)
		return false
	})
	for _, key := range keys {
		t.noticeDeletedLock(key)
		t.release(key)
	}
}

// locksOf returns the keys that a session holds, in order.
func (v *state) locksOf(session string) [][]byte {
	var keys [][]byte
	v.held.walk([]byte(session+"/"), func(name []byte, _ *row) bool {
		keys = append(keys, name[len(session)+1:])
		return false
	})
	return keys
}

func (t *txn) applyLock(f *frame, res *Result) {
	if res.OK, res.Message = t.lock(f.key, f.value, f.flags, f.session); res.Message != "" {
		res.Code = CodeNoSession
	}
}

func (t *txn) applyUnlock(f *frame, res *Result) {
	res.OK = t.unlock(f.key, f.value, f.flags, f.session)
}

// lock applies OpLock. It writes the key if the session holds or can acquire the lock. why is set if the failure is
// permanent.
func (t *txn) lock(key, value []byte, flags uint64, session []byte) (ok bool, why string) {
	if t.delayed(key) {
		return false, ""
	}
	if t.tables[tableSessions].get(session) == nil {
		return false, noSession(session)
	}
	holder := t.holder(key)
	if holder != nil && string(holder) != string(session) {
		return false, ""
	}
	if holder == nil {
		t.hold(key, session)
		t.write(undo.Lock, btree.Item{Key: key, Value: value, Flags: flags, Lock: 1})
	} else {
		t.put(key, value, flags)
	}
	return true, ""
}

// unlock applies OpUnlock. If the session holds the key, it writes the key and releases the lock.
func (t *txn) unlock(key, value []byte, flags uint64, session []byte) bool {
	if holder := t.holder(key); holder == nil || string(holder) != string(session) {
		return false
	}
	t.release(key)
	t.write(undo.Unlock, btree.Item{Key: key, Value: value, Flags: flags})
	return true
}

// rebuildIndexes rebuilds the secondary indexes held and links.
func (v *state) rebuildIndexes() {
	v.rebuildHeld()
	v.linkAll()
}

func (v *state) rebuildHeld() {
	v.held = table{}
	v.tables[tableLocks].walk(nil, func(key []byte, r *row) bool {
		v.held.put(heldName(sessionOfLock(r), key), nil, r.modify)
		return false
	})
	v.held.commit()
}
