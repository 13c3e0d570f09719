// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package btree

import (
	"bytes"
	"iter"
)

// span returns the first and the last child that may have keys with a prefix. Those in between have no other keys.
func (n *node) span(prefix []byte) (first, last int) {
	first = n.child(prefix)
	for last = first; last < len(n.bounds) && bytes.HasPrefix(n.bounds[last], prefix); {
		last++
	}
	return first, last
}

// NewestUnder returns the highest Modify of the items with a prefix. It visits only the nodes at the two ends of their range.
func (t *Tree) NewestUnder(prefix []byte) (newest uint64, found bool) {
	if t.root == nil {
		return 0, false
	}
	return t.root.newestUnder(prefix, false, false)
}

// newestUnder searches a subtree. The flags report whether its lower and its upper bound have the prefix.
func (n *node) newestUnder(prefix []byte, startsInside, endsInside bool) (newest uint64, found bool) {
	if startsInside && endsInside {
		return n.newest, true
	}
	if n.leaf() {
		n.visit(prefix, prefix, func(it Item) bool {
			newest, found = max(newest, it.Modify), true
			return true
		})
		return newest, found
	}
	first, last := n.span(prefix)
	for i := first; i <= last; i++ {
		if index, ok := n.children[i].newestUnder(prefix, startsInside || i > first, endsInside || i < last); ok {
			newest, found = max(newest, index), true
		}
	}
	return newest, found
}

// NewerThan returns the items with a prefix whose Modify is above index, in order. It skips the subtrees without one.
func (t *Tree) NewerThan(prefix []byte, index uint64) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		if t.root != nil {
			t.root.visitNewer(prefix, index, yield)
		}
	}
}

// visitNewer implements NewerThan. It returns false if yield has.
func (n *node) visitNewer(prefix []byte, index uint64, yield func(Item) bool) bool {
	if n.newest <= index {
		return true
	}
	if n.leaf() {
		more := true
		n.visit(prefix, prefix, func(it Item) bool {
			more = it.Modify <= index || yield(it)
			return more
		})
		return more
	}
	first, last := n.span(prefix)
	for _, child := range n.children[first : last+1] {
		if !child.visitNewer(prefix, index, yield) {
			return false
		}
	}
	return true
}

// PrefixesOf returns the items whose keys are prefixes of key, including key itself, from the longest to the shortest.
func (t *Tree) PrefixesOf(key []byte) iter.Seq[Item] {
	return func(yield func(Item) bool) {
		for rest := key; t.root != nil && len(rest) > 0; {
			p := t.root.atMost(rest)
			if p == nil {
				return
			}
			// A longer prefix than the common one would sort between the two.
			before, common := p.key(), 0
			for common < len(before) && before[common] == rest[common] {
				common++
			}
			if common == len(before) {
				if !yield(p.item()) {
					return
				}
				common--
			}
			rest = rest[:max(common, 0)]
		}
	}
}

// atMost returns the last item of a subtree that does not sort after key, or nil.
func (n *node) atMost(key []byte) packed {
	if n.leaf() {
		switch at, found := n.find(key); {
		case found:
			return n.items[at]
		case at > 0:
			return n.items[at-1]
		}
		return nil
	}
	i := n.child(key)
	if p := n.children[i].atMost(key); p != nil || i == 0 {
		return p
	}
	return n.children[i-1].atMost(key)
}
