// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"iter"
)

// PrefixBytes returns the part of Bytes that the keys with a prefix use, without their locks. It takes logarithmic time.
func (m *StateMachine) PrefixBytes(prefix string) int64 {
	return m.view.Load().tree.BytesUnder([]byte(prefix))
}

// TopLevelPrefixes returns the first segments of the keys, each with its slash and its PrefixBytes, in order. Its work is
// bounded: among more than 1,024 top-level names, it may omit prefixes that hold less than a thousandth of all keys' bytes.
func (m *StateMachine) TopLevelPrefixes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) { m.view.Load().tree.TopLevelPrefixes()(yield) }
}
