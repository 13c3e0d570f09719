// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package proximity puts what is near first, by the network coordinates that gossip has of nodes.
package proximity

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/hashicorp/serf/coordinate"
)

// Map has the coordinates of nodes, by name.
type Map map[string]*coordinate.Coordinate

// Sort puts those first that are nearest to the node from, itself before all. What has no coordinate comes last, and what is
// as far as something else stays in its place: so does everything where nothing is known of from.
func Sort[T any](all []T, from string, where Map, nodeOf func(*T) string) {
	if from == "" || len(all) < 2 {
		return
	}
	type place struct {
		one T
		far float64 // seconds
	}
	known := map[string]float64{}
	places := make([]place, len(all))
	for i := range all {
		node := nodeOf(&all[i])
		far, ok := known[node]
		if !ok {
			far = where.between(from, node)
			known[node] = far
		}
		places[i] = place{all[i], far}
	}
	slices.SortStableFunc(places, func(a, b place) int { return cmp.Compare(a.far, b.far) })
	for i := range places {
		all[i] = places[i].one
	}
}

// between is the round trip between two nodes in seconds, infinite where it is not known.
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
