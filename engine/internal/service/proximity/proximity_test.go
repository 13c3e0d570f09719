// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package proximity

import (
	"strings"
	"testing"

	"github.com/hashicorp/serf/coordinate"
)

func TestSort(t *testing.T) {
	at := func(x float64) *coordinate.Coordinate {
		c := coordinate.NewCoordinate(coordinate.DefaultConfig())
		c.Vec[0] = x
		return c
	}
	where := Map{"a": at(0), "b": at(0.010), "c": at(0.030), "odd": {Vec: []float64{1}}}
	for _, tc := range []struct{ from, all, want string }{
		{"a", "c b a", "a b c"},
		{"c", "a b c", "c b a"},
		{"b", "new c odd a", "a c new odd"},
		{"c", "a c1 c a", "c a a c1"},
		{"new", "c new b a", "new c b a"}, // a node without a coordinate
		{"NEW", "c new", "new c"},
		{"nobody", "c b a", "c b a"},
		{"", "c b a", "c b a"},
		{"a", "b", "b"},
	} {
		all := strings.Fields(tc.all)
		Sort(all, tc.from, where, func(s *string) string { return *s })
		if got := strings.Join(all, " "); got != tc.want {
			t.Errorf("%s from %q: %s, want %s", tc.all, tc.from, got, tc.want)
		}
	}
}
