// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "iter"

// A Keyspace is the keys of one state. It is immutable and safe for concurrent use. It keeps that state in memory without a
// limit, so a reader that waits for a client must use a Scan instead.
type Keyspace struct{ v *state }

// Keyspace returns the keys at the last applied entry.
func (m *StateMachine) Keyspace() Keyspace { return Keyspace{m.state.Load()} }

// Index returns the index of a list of the prefix, as Answer.Index.
func (k Keyspace) Index(prefix string) uint64 { return k.v.prefixIndex(prefix) }

// Get returns the answer to a QueryGet.
func (k Keyspace) Get(key string) Answer { return k.v.get(key) }

// Version is like Index, but two states of a replica with the same version of a prefix always have the same keys under it.
// Below level 6, that does not hold for the index.
func (k Keyspace) Version(prefix string) uint64 {
	return max(k.v.lastChangeUnder(prefix), k.horizon(prefix))
}

// horizon returns the index after which every deletion under a prefix has a tombstone.
func (k Keyspace) horizon(prefix string) uint64 {
	if k.v.level < strictLevel { // an eviction can lower the floor, and the first release did not record the deletion of all keys
		return k.v.changed
	}
	evicted := &k.v.stone.evicted
	return max(k.v.stone.floor, evicted.lastUnder(prefix), evicted.lastCovering(prefix))
}

// Entries returns the entries with a prefix in order, except for those that sort before from.
func (k Keyspace) Entries(prefix, from string) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for it := range k.v.tree.From([]byte(max(from, prefix)), []byte(prefix)) {
			if !yield(k.v.entry(string(it.Key), it)) {
				return
			}
		}
	}
}

// A ChangeKind tells what has happened to the Key of a Change.
type ChangeKind byte

const (
	// Written means that the key was created or modified.
	Written ChangeKind = iota
	// KeyDeleted means that the key was deleted.
	KeyDeleted
	// PrefixDeleted means that all keys with this prefix are gone, except for those that later changes report as written.
	PrefixDeleted
)

// A Change is a written entry or a deletion. A deletion sets only the entry's Key.
type Change struct {
	Entry
	Kind ChangeKind
}

// HasChangesSince reports whether Changes is complete for an index. It is not after a restore, the deletion of all keys, or
// the eviction of a later tombstone. Below level 6, it is not after any change.
func (k Keyspace) HasChangesSince(index uint64) bool { return k.HasChangesUnder("", index) }

// HasChangesUnder is like HasChangesSince for one prefix. From level 12, evictions under other prefixes do not affect it.
func (k Keyspace) HasChangesUnder(prefix string, index uint64) bool {
	// At the first levels, the empty state and the first key share the index 1.
	return index >= max(k.horizon(prefix), 1) && (index > 1 || k.v.level >= OpSession.Level())
}

// Changes returns what turns the keys under a prefix at the index since, or at any later one, into those of k: first the
// deletions and then the written entries, each in order. Every key in it has the prefix.
func (k Keyspace) Changes(prefix string, since uint64) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		for one := range k.deletions([]byte(prefix), since) {
			if !yield(one) {
				return
			}
		}
		for it := range k.v.tree.NewerThan([]byte(prefix), since) {
			if !yield(Change{Entry: k.v.entry(string(it.Key), it)}) {
				return
			}
		}
	}
}

func (k Keyspace) deletions(prefix []byte, since uint64) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		stones := &k.v.stone.stones
		for stone := range stones.PrefixesOf(prefix) {
			if stone.Create > since && !k.hasSurvivor(prefix, since) {
				yield(Change{Entry{Key: string(prefix)}, PrefixDeleted})
				return
			}
		}
		for stone := range stones.NewerThan(prefix, since) {
			kind := KeyDeleted
			if stone.Create > since && !k.hasSurvivor(stone.Key, since) {
				kind = PrefixDeleted
			} else if _, recreated := k.v.tree.Get(stone.Key); recreated {
				continue
			}
			if !yield(Change{Entry{Key: string(stone.Key)}, kind}) {
				return
			}
		}
	}
}

// hasSurvivor reports whether a key with the prefix has existed ever since an index, which proves that the prefix was not
// deleted. Otherwise all its keys are reported as written, so it is correct to report the prefix as deleted even if only the
// key of that name was. Thus tombstones from a snapshot, which do not record the difference, are sufficient.
func (k Keyspace) hasSurvivor(prefix []byte, since uint64) bool {
	for it := range k.v.tree.Under(prefix) {
		if k.v.of(it.Create) <= since {
			return true
		}
	}
	return false
}
