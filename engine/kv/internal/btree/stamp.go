// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package btree

import (
	"encoding/binary"
	"math"
)

// Pending stands for an index that is not known yet, as the Modify of an item, or as both its Create and its Modify.
const Pending = math.MaxUint64

// packedPending is the encoding of Pending. No other number is as long, so it is recognized from the end of an item.
const packedPending = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"

// Stamp replaces Pending with an index, which must be the highest in the tree. It works in place and allocates nothing, so no
// other tree may share those items.
func (t *Tree) Stamp(index uint64) {
	if t.root != nil {
		t.root.stamp(index)
	}
}

func (n *node) stamp(index uint64) {
	if n.newest != Pending {
		return
	}
	n.newest = index
	for _, child := range n.children {
		child.stamp(index)
	}
	for i, p := range n.items {
		p, modified := p.cutPending()
		if !modified {
			continue
		}
		p, created := p.cutPending()
		if created {
			p = binary.AppendUvarint(p, index)
		}
		p = binary.AppendUvarint(p, index)
		n.items[i] = n.items[i][:len(p)]
	}
}

func (p packed) cutPending() (_ packed, found bool) {
	end := len(p) - len(packedPending)
	if end < 0 || string(p[end:]) != packedPending {
		return p, false
	}
	return p[:end], true
}
