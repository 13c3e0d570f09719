// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package btree

import (
	"bytes"
	"iter"
)

// A Walk iterates in order over the items with a prefix. The tree must be frozen, or must not change during the walk.
type Walk struct {
	prefix []byte
	items  []packed  // remaining items of the current leaf
	later  [][]*node // remaining nodes of each level above the leaf
}

// Walk starts a walk at the first item with a prefix.
func (t *Tree) Walk(prefix []byte) *Walk {
	w := &Walk{prefix: prefix}
	n := t.root
	if n == nil {
		return w
	}
	for !n.leaf() {
		i := n.child(prefix)
		w.later = append(w.later, n.children[i+1:])
		n = n.children[i]
	}
	at, _ := n.find(prefix)
	w.items = n.items[at:]
	return w
}

// Next returns the next item; false after the last.
func (w *Walk) Next() (Item, bool) {
	for len(w.items) == 0 {
		level := len(w.later) - 1
		if level < 0 {
			return Item{}, false
		}
		rest := w.later[level]
		if len(rest) == 0 {
			w.later = w.later[:level]
			continue
		}
		w.later[level] = rest[1:]
		w.items, w.later = rest[0].items, append(w.later, rest[0].children)
	}
	it := w.items[0].item()
	if !bytes.HasPrefix(it.Key, w.prefix) {
		return Item{}, false
	}
	w.items = w.items[1:]
	return it, true
}

// Under returns the items with a prefix, in order. Unlike a walk, it allocates nothing.
func (t *Tree) Under(prefix []byte) iter.Seq[Item] { return t.From(prefix, prefix) }

// From is like Under, but starts at a key, which must not sort before the prefix.
func (t *Tree) From(key, prefix []byte) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		if t.root != nil {
			t.root.visit(key, prefix, yield)
		}
	}
}

// visit yields the items of a subtree from the key from on. It returns false at the first one without the prefix, or
// when yield does.
func (n *node) visit(from, prefix []byte, yield func(Item) bool) bool {
	first := 0
	if n.leaf() {
		if from != nil {
			first, _ = n.find(from)
		}
		for _, p := range n.items[first:] {
			if it := p.item(); !bytes.HasPrefix(it.Key, prefix) || !yield(it) {
				return false
			}
		}
		return true
	}
	if from != nil {
		first = n.child(from)
	}
	for _, child := range n.children[first:] {
		if !child.visit(from, prefix, yield) {
			return false
		}
		from = nil
	}
	return true
}
