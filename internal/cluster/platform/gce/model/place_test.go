// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSpread(t *testing.T) {
	for _, tc := range []struct {
		name  string
		zones string
		seats string // node or node@zone; non-voters in parentheses
		want  string
	}{
		{"three voters over three zones", "x y z", "a b c", "a@x b@y c@z"},
		{"five over three", "x y z", "a b c d e", "a@x b@y c@z d@x e@y"},
		{"three over two", "x y", "a b c", "a@x b@y c@x"},
		{"sorted by name regardless of input order", "x y z", "c a b", "a@x b@y c@z"},
		{"a new one goes where no voter is", "x y z", "a@x b@z c", "c@y"},
		{"reordering the zones moves no node", "z y x", "a@x b@y c@z d", "d@z"},
		{"two new ones do not get the same zone", "x y z", "a@x b c", "b@y c@z"},
		{"voters come first regardless of name", "x y z", "(a) b c d", "b@x c@y d@z a@x"},
		{"a tie goes to the zone with fewer nodes", "x y", "a@x b@y (c@x) d", "d@y"},
		{"non-voters do not displace a voter", "x y", "(a@x) (b@x) c@y d", "d@x"},
		{"nodes in an unlisted zone do not count", "x y", "a@w b@w c", "c@x"},
		{"no node to place", "", "a@x", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var seats []placement
			for _, word := range strings.Fields(tc.seats) {
				inner := strings.Trim(word, "()")
				node, zone, _ := strings.Cut(inner, "@")
				seats = append(seats, placement{node: node, zone: zone, voter: inner == word})
			}
			want := map[string]string{}
			for _, word := range strings.Fields(tc.want) {
				node, zone, _ := strings.Cut(word, "@")
				want[node] = zone
			}
			if diff := cmp.Diff(want, spread(strings.Fields(tc.zones), seats)); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}
