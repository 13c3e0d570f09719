// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package btree

import (
	"bytes"
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// Every node of the tree knows the size of its subtree, so the size of any prefix follows from two descents. Nothing is
// stored per prefix, and a new quota or a restore needs no scan.

// TopLevelSteps is how many top-level names TopLevelPrefixes visits one by one, and at most how many it samples after that.
const TopLevelSteps = 1024

// TopLevelPrefixes returns the first segments of the keys, each with its slash and its size. Beyond TopLevelSteps of them,
// it samples the tree at equal distances, so that it misses only small ones.
func (t *Tree) TopLevelPrefixes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		root := t.root
		if root == nil {
			return
		}
		for step, offset := 0, int64(0); offset < root.bytes; step++ {
			key, end := root.at(offset)
			if slash := bytes.IndexByte(key, '/'); slash >= 0 {
				prefix := key[:slash+1]
				end = root.bytesBefore(prefix, true)
				if !yield(string(prefix), end-root.bytesBefore(prefix, false)) {
					return
				}
			}
			if step >= TopLevelSteps {
				end = max(end, offset+root.bytes/TopLevelSteps+1)
			}
			offset = end
		}
	}
}

// BytesUnder returns the sum of ItemBytes over the items with a prefix.
func (t *Tree) BytesUnder(prefix []byte) int64 {
	if t.root == nil {
		return 0
	}
	return t.root.bytesBefore(prefix, true) - t.root.bytesBefore(prefix, false)
}

// bytesBefore returns the size of the items that sort before a prefix, plus that of those with the prefix if inclusive is set.
func (n *node) bytesBefore(prefix []byte, inclusive bool) (total int64) {
	for !n.leaf() {
		i, last := n.span(prefix)
		if inclusive {
			i = last
		}
		total += bytesOfNodes(n.children[:i])
		n = n.children[i]
	}
	end, _ := n.find(prefix)
	for inclusive && end < len(n.items) && bytes.HasPrefix(n.items[end].key(), prefix) {
		end++
	}
	return total + bytesOfItems(n.items[:end])
}

// at lays the items end to end, and returns the key of the one at an offset below n.bytes, and the offset of its end.
func (n *node) at(offset int64) (key []byte, end int64) {
	for !n.leaf() {
		i := 0
		for ; end+n.children[i].bytes <= offset; i++ {
			end += n.children[i].bytes
		}
		n = n.children[i]
	}
	for i := 0; end <= offset; i++ {
		key, end = n.items[i].key(), end+n.items[i].bytes()
	}
	return key, end
}

func bytesOfNodes(nodes []*node) (total int64) {
	for _, n := range nodes {
		total += n.bytes
	}
	return total
}

func bytesOfItems(items []packed) (total int64) {
	for _, p := range items {
		total += p.bytes()
	}
	return total
}

// bytes returns the item's ItemBytes.
func (p packed) bytes() int64 {
	r := wire.Reader{Rest: p}
	return ItemBytes(r.Bytes(), r.Bytes())
}
