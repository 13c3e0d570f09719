// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package proximity sorts nodes by proximity, using the network coordinates from gossip.
package proximity

import (
	"cmp"
	"math"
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
