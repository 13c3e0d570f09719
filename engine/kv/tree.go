// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"slices"
)

// fanout is the most items of a leaf, and the most children of any other node. A write
// copies one node of each level: with more it copies more, with fewer there are more levels.
const fanout = 24

// tree has items in the order of their keys: a B+ tree that copies what it changes.
// The zero value is empty.
//
// After freeze, a copy of the value is a tree of its own: either may be changed, by one
// goroutine, while any number read the other. Between two freezes a node is copied once.
type tree struct {
	root *node
	age  uint64 // Invariant: nodes of this age belong to this tree alone, and all others are older
}

// node is a leaf, which has items, or has children. Invariant: none is empty, and all leaves are equally deep.
type node struct {
	age      uint64
	items    []packed
	children []*node
	// Invariant: the keys of children[i] < bounds[i] ≤ those of children[i+1]. Copies of a node
	// share the slice, so it is replaced and never changed.
	bounds [][]byte
}

// freeze has later changes leave alone what the tree has now.
func (t *tree) freeze() { t.age++ }

// own returns n, or a copy of it, for the tree to change.
func (t *tree) own(n *node) *node {
	if n.age == t.age {
		return n
	}
	return &node{age: t.age, items: slices.Clone(n.items), children: slices.Clone(n.children), bounds: n.bounds}
}

func (n *node) leaf() bool { return n.children == nil }

func (n *node) len() int { return len(n.items) + len(n.children) }

// child is the position of the child that a key belongs to.
func (n *node) child(key []byte) int {
	low, high := 0, len(n.bounds)
	for low < high { // by hand: a search that takes a function has the key moved to the heap
		if mid := (low + high) / 2; bytes.Compare(n.bounds[mid], key) <= 0 {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low
}

// find returns the position that a key has in a leaf, or would have.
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

func (t *tree) get(key []byte) (item, bool) {
	n := t.root
	if n == nil {
		return item{}, false
	}
	for !n.leaf() {
		n = n.children[n.child(key)]
	}
	if at, found := n.find(key); found {
		return n.items[at].item(), true
	}
	return item{}, false
}

// put adds a copy of an item, or has it replace the one with its key.
func (t *tree) put(it item) (replaced bool) {
	if t.root == nil {
		t.root = &node{age: t.age}
	}
	if t.root.len() == fanout {
		t.root = &node{age: t.age, children: []*node{t.root}}
	}
	t.root = t.own(t.root)
	n := t.root
	for !n.leaf() {
		i := n.child(it.key)
		if n.children[i].len() == fanout { // on the way down, so that its parent has room
			t.split(n, i)
			i = n.child(it.key)
		}
		n.children[i] = t.own(n.children[i])
		n = n.children[i]
	}
	at, found := n.find(it.key)
	if found {
		n.items[at] = it.pack()
	} else {
		n.items = slices.Insert(n.items, at, it.pack())
	}
	return found
}

// split makes two of a full child of n, which is the tree's own.
func (t *tree) split(n *node, i int) {
	const half = fanout / 2
	full, left, right := n.children[i], &node{age: t.age}, &node{age: t.age}
	var bound []byte
	if full.leaf() {
		left.items, right.items = slices.Clone(full.items[:half]), slices.Clone(full.items[half:])
		bound = bytes.Clone(right.items[0].key()) // it must not keep a value in memory
	} else {
		left.children, right.children = slices.Clone(full.children[:half]), slices.Clone(full.children[half:])
		left.bounds, bound, right.bounds = full.bounds[:half-1], full.bounds[half-1], full.bounds[half:]
	}
	n.children = slices.Replace(n.children, i, i+1, left, right)
	n.bounds = slices.Concat(n.bounds[:i], [][]byte{bound}, n.bounds[i:])
}

func (t *tree) delete(key []byte) { t.remove(key, bytes.Equal) }

// deletePrefix removes all keys with a prefix. It visits the nodes at the two ends of them alone.
func (t *tree) deletePrefix(prefix []byte) { t.remove(prefix, bytes.HasPrefix) }

// remove removes the keys from one on, for as long as they match it.
func (t *tree) remove(from []byte, match func(key, from []byte) bool) {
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

// without is remove below a node. What it returns may be empty.
func (t *tree) without(n *node, from []byte, match func(key, from []byte) bool) *node {
	n = t.own(n)
	if n.leaf() {
		first, _ := n.find(from)
		end := first
		for end < len(n.items) && match(n.items[end].key(), from) {
			end++
		}
		n.items = slices.Delete(n.items, first, end)
		return n
	}
	first := n.child(from)
	last := first
	for last < len(n.bounds) && match(n.bounds[last], from) {
		last++
	}
	if last > first {
		if n.children[last] = t.without(n.children[last], from, match); n.children[last].len() == 0 {
			last++
		}
		n.drop(first+1, last)
	}
	if n.children[first] = t.without(n.children[first], from, match); n.children[first].len() == 0 {
		n.drop(first, first+1)
	}
	t.merge(n, first)
	t.merge(n, first-1)
	return n
}

// drop removes the children from first to before end, and as many bounds.
func (n *node) drop(first, end int) {
	n.children = slices.Delete(n.children, first, end)
	if first > 0 {
		first, end = first-1, end-1
	}
	n.bounds = slices.Concat(n.bounds[:first], n.bounds[min(end, len(n.bounds)):])
}

// merge makes one of a child of n and the next, where both are there and the one has room to spare:
// a key that comes and goes does not split and merge them each time.
func (t *tree) merge(n *node, i int) {
	if i < 0 || i+1 >= len(n.children) {
		return
	}
	left, right := n.children[i], n.children[i+1]
	if left.len()+right.len() > fanout*3/4 {
		return
	}
	both := &node{age: t.age}
	if left.leaf() {
		both.items = slices.Concat(left.items, right.items)
	} else {
		both.children = slices.Concat(left.children, right.children)
		both.bounds = slices.Concat(left.bounds, n.bounds[i:i+1], right.bounds)
	}
	n.children[i] = both
	n.drop(i+1, i+2)
}
