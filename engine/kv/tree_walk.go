// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"iter"
)

// A walk iterates in order over the items with a prefix. The tree must be frozen, or must not change during the walk.
type walk struct {
	prefix []byte
	items  []packed  // remaining items of the current leaf
	later  [][]*node // remaining nodes of each level above the leaf
}

func (t *tree) walk(prefix []byte) *walk {
	w := &walk{prefix: prefix}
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

// next returns the next item; false after the last.
func (w *walk) next() (item, bool) {
	for len(w.items) == 0 {
		level := len(w.later) - 1
		if level < 0 {
			return item{}, false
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
	if !bytes.HasPrefix(it.key, w.prefix) {
		return item{}, false
	}
	w.items = w.items[1:]
	return it, true
}

// under returns the items with a prefix, in order.
func (t *tree) under(prefix []byte) iter.Seq[item] {
	return func(yield func(item) bool) {
		for w := t.walk(prefix); ; {
			if it, ok := w.next(); !ok || !yield(it) {
				return
			}
		}
	}
}
