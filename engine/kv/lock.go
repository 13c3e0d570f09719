// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "fmt"

// A key that is locked has a row in the table of locks, with the ID of the session that holds it. Whoever writes the
// key without asking for the lock may do so, and the lock stays: locks are a word among clients.
//
// held has the same the other way round, ID/key, so that the end of a session looks at its own keys alone. It is made
// anew from the locks, and nowhere on disk.

// noSession is what Consul says of a session that is not there; clients compare it.
func noSession(id []byte) string { return fmt.Sprintf("invalid session %q", id) }

// holder is the ID of the session that has a key, nil where it is free.
func (v *view) holder(key []byte) []byte {
	if r := v.tables[tableLocks].get(key); r != nil {
		return r.value
	}
	return nil
}

func heldName(session, key []byte) []byte {
	name := make([]byte, 0, len(session)+1+len(key))
	return append(append(append(name, session...), '/'), key...)
}

// hold has a session hold a key.
func (v *view) hold(key, session []byte, index uint64) {
	v.tables[tableLocks].put(key, session, index)
	v.held.put(heldName(session, key), nil, index)
}

// release frees a key, where it is held.
func (t *txn) release(key []byte) {
	if id := t.holder(key); id != nil {
		t.held.delete(heldName(id, key), t.index)
		t.tables[tableLocks].delete(key, t.index)
	}
}

// releaseTree frees all keys under a prefix.
func (t *txn) releaseTree(prefix []byte) {
	var keys [][]byte
	t.tables[tableLocks].walk(prefix, func(key []byte, _ *row) bool {
		keys = append(keys, key)
		return false
	})
	for _, key := range keys {
		t.release(key)
	}
}

// locksOf are the keys that a session holds, in order.
func (v *view) locksOf(session string) [][]byte {
	var keys [][]byte
	v.held.walk([]byte(session+"/"), func(name []byte, _ *row) bool {
		keys = append(keys, name[len(session)+1:])
		return false
	})
	return keys
}

// lock applies OpLock: it writes the key where the session has it, or can have it. why says what hinders it for good.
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
	it := item{key: key, value: value, flags: flags}
	if holder == nil {
		it.lock = 1
		t.hold(key, session, t.index)
	}
	t.write(it)
	return true, ""
}

// unlock applies OpUnlock: it writes the key and frees it, where the session has it.
func (t *txn) unlock(key, value []byte, flags uint64, session []byte) bool {
	if holder := t.holder(key); holder == nil || string(holder) != string(session) {
		return false
	}
	t.release(key)
	t.put(key, value, flags)
	return true
}

// holdAll makes held from the locks, and links from the rest.
func (v *view) holdAll() {
	v.held = table{}
	v.tables[tableLocks].walk(nil, func(key []byte, r *row) bool {
		v.held.put(heldName(r.value, key), nil, r.modify)
		return false
	})
	v.held.commit()
	v.linkAll()
}
