// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package proximity orders nodes by proximity, using the network coordinates from gossip, or else at random.
package proximity

import (
	"cmp"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/hashicorp/serf/coordinate"
)

// Map holds the coordinates of nodes by name.
type Map map[string]*coordinate.Coordinate

// Sort orders all by estimated round-trip time from the node named from. Entries on that node come first, and entries
// without a coordinate last. The sort is stable, so the other entries keep their order if from has no coordinate.
func Sort[T any](all []T, from string, where Map, nodeOf func(*T) string) {
	if from == "" || len(all) < 2 {
		return
	}
	for i, p := range rank(all, from, where, nodeOf) {
		all[i] = p.one
	}
}

// Tiers is like Sort, but leaves all as it is, and returns one group for each distance.
func Tiers[T any](all []T, from string, where Map, nodeOf func(*T) string) (tiers [][]T) {
	places := rank(all, from, where, nodeOf)
	sorted := make([]T, len(places))
	start := 0
	for i, p := range places {
		sorted[i] = p.one
		if i == len(places)-1 || places[i+1].far != p.far {
			tiers = append(tiers, sorted[start:i+1])
			start = i + 1
		}
	}
	return tiers
}

type place[T any] struct {
	one T
	far float64 // seconds
}

func rank[T any](all []T, from string, where Map, nodeOf func(*T) string) []place[T] {
	known := map[string]float64{}
	places := make([]place[T], len(all))
	for i := range all {
		node := nodeOf(&all[i])
		far, ok := known[node]
		if !ok {
			far = where.between(from, node)
			known[node] = far
		}
		places[i] = place[T]{all[i], far}
	}
	slices.SortStableFunc(places, func(a, b place[T]) int { return cmp.Compare(a.far, b.far) })
	return places
}

// Shuffled yields each element once, in a uniformly random order. Its cost depends only on how many the caller takes.
func Shuffled[T any](all []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		moved := map[int]T{} // a Fisher-Yates shuffle that records its swaps instead of making them
		at := func(n int) T {
			if one, ok := moved[n]; ok {
				return one
			}
			return all[n]
		}
		for left := len(all); left > 0; left-- {
			n := rand.IntN(left)
			if !yield(at(n)) {
				return
			}
			moved[n] = at(left - 1)
		}
	}
}

// between returns the estimated round-trip time between two nodes in seconds: +Inf if it is unknown, and -1 for the
// same node.
func (m Map) between(a, b string) float64 {
	if strings.EqualFold(a, b) {
		return -1
	}
	from, to := m[a], m[b]
	if from == nil || to == nil || !from.IsCompatibleWith(to) {
		return math.Inf(1)
	}
	return from.DistanceTo(to).Seconds()
}
