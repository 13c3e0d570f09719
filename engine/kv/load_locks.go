// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/binary"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A restore replaces sessions and locks while their holders are still running. In this file,
// old is the state before the restore.

// delayDisplacedLocks starts the lock delay of every lock that the restore took from its holder.
func (t *txn) delayDisplacedLocks(old *state) {
	for _, s := range old.sessions(nil, "") {
		var lost [][]byte
		for _, key := range old.locksOf(s.ID) {
			if string(t.holder(key)) != s.ID {
				lost = append(lost, key)
			}
		}
		if len(lost) > 0 {
			t.notice(Notice{Kind: api.TimelineLock, Keys: lost, Loss: api.LockRestored, session: s.ID, row: appendSession(nil, &s)})
		}
		t.delayLocks(lost, s.LockDelay)
	}
}

// releaseDelayed releases restored locks on keys under a lock delay. Otherwise an earlier
// holder would get the key back before the latest one can notice its loss.
func (t *txn) releaseDelayed() {
	t.tables[tableDelays].walk(nil, func(key []byte, _ *row) bool {
		t.release(key)
		return false
	})
}

// keepLockIndexes keeps LockIndex, which clients use as a fencing token, from decreasing.
// For a key that the restore removed it is kept in a row until the key is created again:
//
//	table         name of a row  value
//	lock indexes  key            uv LockIndex
func (t *txn) keepLockIndexes(old *state) {
	var removed [][]byte // by earlier restores
	t.tables[tableLockIndexes].walk(nil, func(key []byte, _ *row) bool {
		removed = append(removed, key)
		return false
	})
	for _, key := range removed {
		t.keepLockIndex(key, t.takeLockIndex(key), nil)
	}
	for it := range old.tree.Under(nil) {
		if it.Lock > 0 {
			t.keepLockIndex(it.Key, it.Lock, old.holder(it.Key))
		}
	}
}

func (t *txn) keepLockIndex(key []byte, index uint64, oldHolder []byte) {
	it, exists := t.tree.Get(key)
	if !exists {
		t.tables[tableLockIndexes].put(key, binary.AppendUvarint(nil, index), t.index)
		return
	}
	if holder := t.holder(key); holder != nil && !bytes.Equal(holder, oldHolder) {
		index++ // a change of holder counts as an acquisition
	}
	if it.Lock < index {
		it.Lock = index
		t.tree.Put(it)
	}
}

// takeLockIndex removes and returns the LockIndex that was kept for a key, or 0.
func (t *txn) takeLockIndex(key []byte) uint64 {
	r := t.tables[tableLockIndexes].get(key)
	if r == nil {
		return 0
	}
	t.tables[tableLockIndexes].delete(key, t.index)
	return (&wire.Reader{Rest: r.value}).Uvarint()
}

// keptLockIndex is like takeLockIndex, but changes nothing.
func (v *state) keptLockIndex(key []byte) uint64 {
	r := v.tables[tableLockIndexes].get(key)
	if r == nil {
		return 0
	}
	return (&wire.Reader{Rest: r.value}).Uvarint()
}

// LockedKey returns the key whose lock is a row from ExportedReader, or the empty string for any other row.
func LockedKey(row *Entry) string {
	t, name, _, err := readRow(&wire.Reader{Rest: row.Value})
	if err != nil || t != tableLocks {
		return ""
	}
	return string(name)
}
