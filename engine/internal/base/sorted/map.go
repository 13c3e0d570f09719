// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package sorted has an immutable sorted map whose versions share their unchanged pages, so that whatever is computed from a
// map can follow its changes.
//
// [Diff] compares two maps. [Derive] keeps a result for each entry, and [Summarize] one for each page. All three accept any two
// maps in either order, and cost one comparison for each page that the maps share. Everything is safe for concurrent use.
package sorted

import (
	"iter"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
)

// pageBits selects the average length of a page, which is 32. A change copies one page, and one pointer for each other page.
const pageBits = 5

// EntryBytes estimates the memory of an entry whose value is a pointer, without the bytes of its key.
const EntryBytes = 40

// serial numbers the pages and entries of all maps. A number identifies one without keeping it in memory, as a pointer would.
var serial atomic.Uint64

// An Entry is a key with its value.
type Entry[V comparable] struct {
	Key   string
	Value V
}

// A Map holds values in the order of their keys. The zero V stands for an absent key. The zero Map is empty.
type Map[V comparable] struct {
	// Invariant: no page is empty, and a page ends exactly where endsPage or the end of the map requires it.
	pages []*page[V]
	len   int
}

type page[V comparable] struct {
	*outline

	entries []Entry[V]
}

// An outline identifies a page and its entries, without their values.
type outline struct {
	serial      uint64
	first, last string   // keys
	serials     []uint64 // of the entries
}

// endsPage reports whether a key is the last of its page. Because the keys alone decide that, pages need no balancing, and equal
// maps have equal pages on every node. Keys that were chosen never to end a page make a change cost as much as a new map.
func endsPage(key string) bool {
	const multiplier = 0x9e3779b97f4a7c15
	hash := uint64(1)
	for i := range len(key) {
		hash = (hash ^ hash>>32 ^ uint64(key[i])) * multiplier
	}
	return hash>>(64-pageBits) == 0
}

// Len returns the number of entries.
func (m Map[V]) Len() int { return m.len }

// Same reports whether two maps consist of the same pages, as they do after a call of With that changes nothing.
func (m Map[V]) Same(other Map[V]) bool { return slices.Equal(m.pages, other.pages) }

// pagesBefore returns the number of pages whose keys all sort before key.
func pagesBefore[V comparable](pages []*page[V], key string) int {
	return sort.Search(len(pages), func(i int) bool { return pages[i].last >= key })
}

// from returns the entries that do not sort before key.
func (p *page[V]) from(key string) []Entry[V] {
	return p.entries[sort.Search(len(p.entries), func(i int) bool { return p.entries[i].Key >= key }):]
}

// Get returns the value of a key, or the zero V.
func (m Map[V]) Get(key string) (value V) {
	at := pagesBefore(m.pages, key)
	if at == len(m.pages) {
		return value
	}
	if next := m.pages[at].from(key)[0]; next.Key == key {
		return next.Value
	}
	return value
}

// All yields the entries in order.
func (m Map[V]) All() iter.Seq2[string, V] { return m.From("") }

// From yields the entries in order, except for those that sort before key.
func (m Map[V]) From(key string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, p := range m.pages[pagesBefore(m.pages, key):] {
			for _, e := range p.from(key) {
				if !yield(e.Key, e.Value) {
					return
				}
			}
		}
	}
}

// Values returns the values in order. The slice belongs to the caller.
func (m Map[V]) Values() []V {
	all := make([]V, 0, m.len)
	for _, value := range m.All() {
		all = append(all, value)
	}
	return all
}

// With returns the map after some changes, which may be in any order. The zero V deletes a key, and the last change of a key
// counts. It overwrites changes, and does not retain the slice.
func (m Map[V]) With(changes []Entry[V]) Map[V] {
	changes = m.effective(changes)
	if len(changes) == 0 {
		return m
	}
	b := builder[V]{pages: make([]*page[V], 0, len(m.pages)+1), len: m.len}
	for i, p := range m.pages {
		n := 0
		for n < len(changes) && (changes[n].Key <= p.last || i == len(m.pages)-1) {
			n++
		}
		if n == 0 && len(b.entries) == 0 {
			b.pages = append(b.pages, p)
			continue
		}
		b.merge(p.entries, p.serials, changes[:n])
		changes = changes[n:]
	}
	b.merge(nil, nil, changes) // any remain only if m is empty
	b.endPage()
	return Map[V]{b.pages, b.len}
}

// effective sorts changes, and removes those that have no effect.
func (m Map[V]) effective(changes []Entry[V]) []Entry[V] {
	slices.SortStableFunc(changes, func(a, b Entry[V]) int { return strings.Compare(a.Key, b.Key) })
	kept := changes[:0]
	for i, change := range changes {
		superseded := i+1 < len(changes) && changes[i+1].Key == change.Key
		if !superseded && m.Get(change.Key) != change.Value {
			kept = append(kept, change)
		}
	}
	return kept
}

// A builder holds the finished pages of a new map, and the start of the next one.
type builder[V comparable] struct {
	pages   []*page[V]
	len     int
	entries []Entry[V]
	serials []uint64
}

// merge adds the entries of an old page with their changes.
func (b *builder[V]) merge(old []Entry[V], serials []uint64, changes []Entry[V]) {
	var absent V
	b.entries = slices.Grow(b.entries, len(old)+1)
	b.serials = slices.Grow(b.serials, len(old)+1)
	i := 0
	for _, change := range changes {
		for ; i < len(old) && old[i].Key < change.Key; i++ {
			b.add(old[i], serials[i])
		}
		if i < len(old) && old[i].Key == change.Key {
			i++
			b.len--
		}
		if change.Value != absent {
			b.add(change, serial.Add(1))
			b.len++
		}
	}
	for ; i < len(old); i++ {
		b.add(old[i], serials[i])
	}
}

func (b *builder[V]) add(e Entry[V], serial uint64) {
	b.entries = append(b.entries, e)
	b.serials = append(b.serials, serial)
	if endsPage(e.Key) {
		b.endPage()
	}
}

func (b *builder[V]) endPage() {
	if len(b.entries) == 0 {
		return
	}
	o := &outline{serial: serial.Add(1), first: b.entries[0].Key, last: b.entries[len(b.entries)-1].Key, serials: slices.Clone(b.serials)}
	b.pages = append(b.pages, &page[V]{o, slices.Clone(b.entries)})
	b.entries = b.entries[:0]
	b.serials = b.serials[:0]
}
