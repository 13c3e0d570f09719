// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package btree holds sorted keys in memory, in a copy-on-write B+ tree. Each node knows the size and the newest index of
// its subtree, so that questions about a prefix cost two descents instead of a scan. It knows nothing about commands.
package btree

import (
	"bytes"
	"slices"
)

// fanout is the maximum number of items in a leaf, and of children in an inner node. A write copies one node per level,
// so a higher fanout means larger copies, and a lower one means more levels.
const fanout = 24

// A Tree is a copy-on-write B+ tree of items, sorted by key. The zero value is empty.
//
// After Freeze, a copy of the value is an independent tree: one goroutine may modify either tree while any number read
// the other. Between two calls of Freeze, a node is copied at most once.
type Tree struct {
	root *node
	age  uint64 // Invariant: nodes of this age belong to this tree alone, and all others are older
}

// A node has either items (a leaf) or children. Invariant: no node is empty, and all leaves have the same depth.
type node struct {
	age      uint64
	newest   uint64 // Invariant: the highest Modify of the items in the subtree
	bytes    int64  // Invariant: the sum of ItemBytes over the subtree
	items    []packed
	children []*node
	// Invariant: the keys of children[i] < bounds[i] ≤ those of children[i+1]. Copies of a node
	// share the slice, so it is replaced and never changed.
	bounds [][]byte
}

// Freeze makes the current nodes immutable, so that later changes copy them.
func (t *Tree) Freeze() { t.age++ }

// own returns n if the tree may modify it, and otherwise a copy.
func (t *Tree) own(n *node) *node {
	if n.age == t.age {
		return n
	}
	return &node{age: t.age, newest: n.newest, bytes: n.bytes, items: slices.Clone(n.items), children: slices.Clone(n.children), bounds: n.bounds}
}

func (n *node) leaf() bool { return n.children == nil }

func (n *node) len() int { return len(n.items) + len(n.children) }

// updateNewest computes n.newest from its items or children.
func (n *node) updateNewest() {
	n.newest = 0
	for _, p := range n.items {
		n.newest = max(n.newest, p.item().Modify)
	}
	for _, child := range n.children {
		n.newest = max(n.newest, child.newest)
	}
}

// child is the position of the child that a key belongs to.
func (n *node) child(key []byte) int {
	low, high := 0, len(n.bounds)
	for low < high { // a search function with a callback would move key to the heap
		if mid := (low + high) / 2; bytes.Compare(n.bounds[mid], key) <= 0 {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low
}

// find returns the position of a key in a leaf, or the position at which to insert it.
func (n *node) find(key []byte) (at int, found bool) {
	low, high := 0, len(n.items)
	for low < high {
		mid := (low + high) / 2
		switch order := bytes.Compare(n.items[mid].key(), key); {
		case order == 0:
			return mid, true
		case order < 0:
			low = mid + 1
		default:
			high = mid
		}
	}
	return low, false
}

// Get returns the item with a key. Its key and value must not be modified.
func (t *Tree) Get(key []byte) (Item, bool) {
	n := t.root
	if n == nil {
		return Item{}, false
	}
	for !n.leaf() {
		n = n.children[n.child(key)]
	}
	if at, found := n.find(key); found {
		return n.items[at].item(), true
	}
	return Item{}, false
}

// Put inserts a copy of an item, replacing any item with the same key. Its Modify must not be lower than that item's.
func (t *Tree) Put(it Item) (replaced bool) {
	if t.root == nil {
		t.root = &node{age: t.age}
	}
	if t.root.len() == fanout {
		t.root = &node{age: t.age, newest: t.root.newest, bytes: t.root.bytes, children: []*node{t.root}}
	}
	t.root = t.own(t.root)
	n := t.root
	n.newest = max(n.newest, it.Modify)
	parents := make([]*node, 0, 8)
	for !n.leaf() {
		parents = append(parents, n)
		i := n.child(it.Key)
		if n.children[i].len() == fanout { // split on the way down, so that the parent always has space
			t.split(n, i)
			i = n.child(it.Key)
		}
		n.children[i] = t.own(n.children[i])
		n = n.children[i]
		n.newest = max(n.newest, it.Modify)
	}
	at, found := n.find(it.Key)
	added := ItemBytes(it.Key, it.Value)
	if found {
		added -= n.items[at].bytes()
		n.items[at] = it.pack()
	} else {
		n.items = slices.Insert(n.items, at, it.pack())
	}
	n.bytes += added
	for _, parent := range parents {
		parent.bytes += added
	}
	return found
}

// split splits the full child i of n. The tree must own n.
func (t *Tree) split(n *node, i int) {
	const half = fanout / 2
	full, left, right := n.children[i], &node{age: t.age}, &node{age: t.age}
	var bound []byte
	if full.leaf() {
		left.items, right.items = slices.Clone(full.items[:half]), slices.Clone(full.items[half:])
		bound = bytes.Clone(right.items[0].key()) // copied, so that the bound does not keep the value in memory
	} else {
		left.children, right.children = slices.Clone(full.children[:half]), slices.Clone(full.children[half:])
		left.bounds, bound, right.bounds = full.bounds[:half-1], full.bounds[half-1], full.bounds[half:]
	}
	left.updateNewest()
	right.updateNewest()
	left.bytes = bytesOfItems(left.items) + bytesOfNodes(left.children)
	right.bytes = full.bytes - left.bytes
	n.children = slices.Replace(n.children, i, i+1, left, right)
	n.bounds = slices.Concat(n.bounds[:i], [][]byte{bound}, n.bounds[i:])
}

// Delete removes a key, if it exists.
func (t *Tree) Delete(key []byte) { t.remove(key, bytes.Equal) }

// DeletePrefix removes all keys with a prefix. It visits only the nodes at the two ends of the range.
func (t *Tree) DeletePrefix(prefix []byte) { t.remove(prefix, bytes.HasPrefix) }

// remove removes consecutive keys, starting at from, for as long as match returns true.
func (t *Tree) remove(from []byte, match func(key, from []byte) bool) {
	if t.root == nil {
		return
	}
	t.root = t.without(t.root, from, match)
	for len(t.root.children) == 1 {
		t.root = t.root.children[0]
	}
	if t.root.len() == 0 {
		t.root = nil
	}
}

// without implements remove for the subtree n. The returned node may be empty.
func (t *Tree) without(n *node, from []byte, match func(key, from []byte) bool) *node {
	n = t.own(n)
	if n.leaf() {
		first, _ := n.find(from)
		end, hadNewest := first, false
		for ; end < len(n.items) && match(n.items[end].key(), from); end++ {
			hadNewest = hadNewest || n.items[end].item().Modify == n.newest
		}
		n.bytes -= bytesOfItems(n.items[first:end])
		n.items = slices.Delete(n.items, first, end)
		if hadNewest {
			n.updateNewest()
		}
		return n
	}
	first := n.child(from)
	last := first
	for last < len(n.bounds) && match(n.bounds[last], from) {
		last++
	}
	hadNewest := last > first || n.children[first].newest == n.newest
	n.bytes -= bytesOfNodes(n.children[first : last+1])
	if last > first {
		n.children[last] = t.without(n.children[last], from, match)
		n.bytes += n.children[last].bytes
		if n.children[last].len() == 0 {
			last++
		}
		n.drop(first+1, last)
	}
	n.children[first] = t.without(n.children[first], from, match)
	n.bytes += n.children[first].bytes
	if n.children[first].len() == 0 {
		n.drop(first, first+1)
	}
	t.merge(n, first)
	t.merge(n, first-1)
	if hadNewest {
		n.updateNewest()
	}
	return n
}

// drop removes the children in [first, end) and the same number of bounds.
func (n *node) drop(first, end int) {
	n.children = slices.Delete(n.children, first, end)
	if first > 0 {
		first, end = first-1, end-1
	}
	n.bounds = slices.Concat(n.bounds[:first], n.bounds[min(end, len(n.bounds)):])
}

// merge merges the children i and i+1 of n, if both exist and the result is at most three quarters full. The slack
// keeps repeated inserts and deletes of a key from splitting and merging each time.
func (t *Tree) merge(n *node, i int) {
	if i < 0 || i+1 >= len(n.children) {
		return
	}
	left, right := n.children[i], n.children[i+1]
	if left.len()+right.len() > fanout*3/4 {
		return
	}
	both := &node{age: t.age, newest: max(left.newest, right.newest), bytes: left.bytes + right.bytes}
	if left.leaf() {
		both.items = slices.Concat(left.items, right.items)
	} else {
		both.children = slices.Concat(left.children, right.children)
		both.bounds = slices.Concat(left.bounds, n.bounds[i:i+1], right.bounds)
	}
	n.children[i] = both
	n.drop(i+1, i+2)
}
