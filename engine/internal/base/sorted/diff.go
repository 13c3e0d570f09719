// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sorted

import "iter"

// A Cursor is a position in a map. It belongs to one goroutine.
type Cursor[V comparable] struct {
	pages []*page[V] // from the current one on
	at    int        // within the current page
	left  int
}

// Cursor returns the position of the first entry.
func (m Map[V]) Cursor() Cursor[V] { return Cursor[V]{pages: m.pages, left: m.len} }

// Len returns the number of entries from the position on.
func (c *Cursor[V]) Len() int { return c.left }

// Skip advances by n entries, which must exist.
func (c *Cursor[V]) Skip(n int) {
	c.left -= n
	c.at += n
	for len(c.pages) > 0 && c.at >= len(c.pages[0].entries) {
		c.at -= len(c.pages[0].entries)
		c.pages = c.pages[1:]
	}
}

// Next returns the entry at the position, which must exist, and advances.
func (c *Cursor[V]) Next() Entry[V] {
	e := c.pages[0].entries[c.at]
	c.Skip(1)
	return e
}

func (c *Cursor[V]) key() string { return c.pages[0].entries[c.at].Key }

// A Change is a key whose value differs between two maps. Old or New is zero if that map lacks the key.
type Change[V comparable] struct {
	Key      string
	Old, New V
	// Position is the number of entries of the old map that sort before the key.
	Position int
}

// Diff yields the differences between two maps, in order.
func Diff[V comparable](from, to Map[V]) iter.Seq[Change[V]] {
	return func(yield func(Change[V]) bool) {
		old := from.Cursor()
		next := to.Cursor()
		for old.left > 0 || next.left > 0 {
			both := old.left > 0 && next.left > 0
			if both && old.pages[0] == next.pages[0] {
				shared := len(old.pages[0].entries) - old.at
				old.Skip(shared)
				next.Skip(shared)
				continue
			}
			inOld := next.left == 0 || (both && old.key() <= next.key())
			inNext := old.left == 0 || (both && next.key() <= old.key())
			change := Change[V]{Position: from.len - old.left}
			if inOld {
				change.Key = old.key()
				change.Old = old.Next().Value
			}
			if inNext {
				change.Key = next.key()
				change.New = next.Next().Value
			}
			if change.Old != change.New && !yield(change) {
				return
			}
		}
	}
}

// Growth returns by how much the sum of size over the values of to exceeds that over the values of from.
func Growth[V comparable](from, to Map[V], size func(V) int) (growth int) {
	var absent V
	for change := range Diff(from, to) {
		if change.Old != absent {
			growth -= size(change.Old)
		}
		if change.New != absent {
			growth += size(change.New)
		}
	}
	return growth
}
