// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import "container/heap"

// A rank is the place of an item in a ranking.
type rank[T any] struct {
	item   T
	weight int64
	turn   uint64 // among equal weights, the lowest is first
	place  int    // the index plus 1, or 0 outside the ranking
}

// A ranking is a heap with the heaviest item first.
type ranking[T any] []*rank[T]

// keptRanks is the largest capacity that an empty ranking keeps.
const keptRanks = 16

// set enters or moves an item. A weight of 0 removes it.
func (r *ranking[T]) set(at *rank[T], weight int64, turn uint64) {
	at.weight, at.turn = weight, turn
	switch {
	case weight > 0 && at.place > 0:
		heap.Fix(r, at.place-1)
	case weight > 0:
		heap.Push(r, at)
	case at.place > 0:
		heap.Remove(r, at.place-1)
	}
}

// first returns the heaviest item. The ranking must not be empty.
func (r *ranking[T]) first() T { return (*r)[0].item }

// Len implements heap.Interface.
func (r *ranking[T]) Len() int { return len(*r) }

// Less implements heap.Interface.
func (r *ranking[T]) Less(i, j int) bool {
	a, b := (*r)[i], (*r)[j]
	return a.weight > b.weight || a.weight == b.weight && a.turn < b.turn
}

// Swap implements heap.Interface.
func (r *ranking[T]) Swap(i, j int) {
	s := *r
	s[i], s[j] = s[j], s[i]
	s[i].place, s[j].place = i+1, j+1
}

// Push implements heap.Interface.
func (r *ranking[T]) Push(x any) {
	at := x.(*rank[T]) //nolint:forcetypeassert // set is the only caller
	*r = append(*r, at)
	at.place = len(*r)
}

// Pop implements heap.Interface.
func (r *ranking[T]) Pop() any {
	s := *r
	last := s[len(s)-1]
	s[len(s)-1], last.place = nil, 0
	*r = s[:len(s)-1]
	if len(*r) == 0 && cap(s) > keptRanks {
		*r = nil
	}
	return last
}
