// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// PrefixBytes returns the part of Bytes that the keys with a prefix use, without their locks. It takes logarithmic time.
func (m *StateMachine) PrefixBytes(prefix string) int64 {
	return m.state.Load().tree.BytesUnder([]byte(prefix))
}

// KeyBytes returns the part of PrefixBytes that one key uses, or 0 if it does not exist.
func (m *StateMachine) KeyBytes(key string) int64 {
	it, exists := m.state.Load().tree.Get([]byte(key))
	if !exists {
		return 0
	}
	return btree.ItemBytes(it.Key, it.Value)
}

// TopLevelPrefixes returns the first segments of the keys, each with its slash and its PrefixBytes, in order. Its work is
// bounded: among more than 1,024 top-level names, it may omit prefixes that hold less than a thousandth of all keys' bytes.
func (m *StateMachine) TopLevelPrefixes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) { m.state.Load().tree.TopLevelPrefixes()(yield) }
}

// KeySizes returns the keys to which an encoded command may write a value, each with the PrefixBytes that it then uses. The
// keys alias cmd.
func KeySizes(cmd []byte) iter.Seq2[[]byte, int64] {
	return func(yield func([]byte, int64) bool) {
		var f frame
		if _, err := f.decode(cmd); err != nil {
			return
		}
		for _, o := range f.writes() {
			writesValue := o.verb <= VerbUnlock
			if writesValue && !yield(o.key, btree.ItemBytes(o.key, o.value)) {
				return
			}
		}
	}
}

// PrefixGrowth returns the PrefixBytes of a prefix, and how much they grow at most if some of its keys get the given sizes.
// Both describe the same state.
func (m *StateMachine) PrefixGrowth(prefix string, sizes map[string]int64) (used, growth int64) {
	v := m.state.Load()
	for key, size := range sizes {
		if old, exists := v.tree.Get([]byte(key)); exists {
			size -= btree.ItemBytes([]byte(key), old.Value)
		}
		growth += max(size, 0)
	}
	return v.tree.BytesUnder([]byte(prefix)), growth
}
