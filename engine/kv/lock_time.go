// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/binary"
	"iter"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// From level 18, the row of a lock may record when the lock was acquired. The time is that of the log entry, and follows the
// session's ID, which has no slash:
//
//	session ID │ "/" │ uv time in microseconds
//
// A lock has no time if it was acquired at an earlier level, or if it comes from a migration or a backup. An export omits the
// times, because it may be restored at an earlier level, where they would count as a part of the ID.
const lockTimeLevel = formatlevel.V18

// lockValue returns the row of a lock that the current command acquires.
func (t *txn) lockValue(session []byte) []byte {
	if t.level < lockTimeLevel || t.now == 0 || t.migrates {
		return session
	}
	value := make([]byte, 0, len(session)+1+binary.MaxVarintLen64)
	return binary.AppendUvarint(append(append(value, session...), '/'), t.now)
}

// sessionOfLock returns the ID of the holder in the row of a lock.
func sessionOfLock(r *row) []byte {
	session, _, _ := bytes.Cut(r.value, []byte("/"))
	return session
}

// timeOfLock returns the time in the row of a lock, or the zero time.
func timeOfLock(r *row) time.Time {
	_, encoded, known := bytes.Cut(r.value, []byte("/"))
	if !known {
		return time.Time{}
	}
	return timeOf((&wire.Reader{Rest: encoded}).Uvarint())
}

// keepLockTimes carries the times of the locks whose holders a restore has not changed over from the state before it.
func (t *txn) keepLockTimes(old *state) {
	old.tables[tableLocks].walk(nil, func(key []byte, r *row) bool {
		if !timeOfLock(r).IsZero() && bytes.Equal(t.holder(key), sessionOfLock(r)) {
			t.tables[tableLocks].put(key, r.value, t.index)
		}
		return false
	})
}

// LockedSince returns when the holder of a key acquired it, on the leader's clock. It is zero if that is unknown, or if the key
// is not locked.
func (k Keyspace) LockedSince(key string) time.Time {
	r := k.v.tables[tableLocks].get([]byte(key))
	if r == nil {
		return time.Time{}
	}
	return timeOfLock(r)
}

// Locks returns the locks on the keys with a prefix, in order. It visits no other keys.
func (k Keyspace) Locks(prefix string) iter.Seq[api.HeldLock] {
	return func(yield func(api.HeldLock) bool) {
		k.v.tables[tableLocks].walk([]byte(prefix), func(key []byte, r *row) bool {
			return !yield(api.HeldLock{Key: string(key), Session: string(sessionOfLock(r)), Since: timeOfLock(r)})
		})
	}
}
