// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A lock delay keeps a key from being locked after its holder lost it without releasing it.
// From strictLevel on it is a row, written by the command that takes the lock away:
//
//	table   name of a row  value
//	delays  key            uv duration in ns
//
// The row's ModifyIndex identifies the delay. The state machine has no clock: the row stays
// until the leader, which times it, proposes OpExpireDelay.

// Ended are the keys that a session held when it was invalidated, and their lock delay.
type Ended struct {
	Keys  [][]byte
	Delay time.Duration
	// Index identifies the delay for OpExpireDelay. It is 0 below level 6, where the state
	// machine does not enforce lock delays.
	Index uint64
}

// TakeEnded returns the lock delays that started since it was last called. It is for the
// goroutine that applies.
func (m *StateMachine) TakeEnded() []Ended {
	ended := m.ended
	m.ended = nil
	return ended
}

// LockDelays returns all lock delays that the state machine enforces, one per key.
func (m *StateMachine) LockDelays() []Ended {
	var all []Ended
	m.state.Load().tables[tableDelays].walk(nil, func(key []byte, r *row) bool {
		all = append(all, Ended{Keys: [][]byte{key}, Delay: readDuration(&wire.Reader{Rest: r.value}), Index: r.modify})
		return false
	})
	return all
}

// HasLockDelay reports whether the lock delay that started at index still applies to key.
func (m *StateMachine) HasLockDelay(key []byte, index uint64) bool {
	return m.state.Load().hasDelay(key, index)
}

// LockDelay returns the whole length of the lock delay that applies to key, or 0.
func (k Keyspace) LockDelay(key string) time.Duration {
	r := k.v.tables[tableDelays].get([]byte(key))
	if r == nil {
		return 0
	}
	return readDuration(&wire.Reader{Rest: r.value})
}

func (v *state) hasDelay(key []byte, index uint64) bool {
	r := v.tables[tableDelays].get(key)
	return r != nil && r.modify == index
}

func (v *state) delayed(key []byte) bool { return v.tables[tableDelays].get(key) != nil }

// delayLocks starts a lock delay on keys.
func (t *txn) delayLocks(keys [][]byte, delay time.Duration) {
	if len(keys) == 0 || delay <= 0 {
		return
	}
	e := Ended{Keys: keys, Delay: min(delay, MaxLockDelay)}
	if t.level >= strictLevel {
		e.Index = t.index
		for _, key := range keys {
			t.tables[tableDelays].put(key, binary.AppendUvarint(nil, uint64(e.Delay)), t.index)
		}
	}
	t.ended = append(t.ended, e)
}

// expireDelay applies OpExpireDelay.
func (t *txn) expireDelay(f *frame, _ *Result) {
	if t.hasDelay(f.key, f.index) {
		t.tables[tableDelays].delete(f.key, t.index)
	}
}
