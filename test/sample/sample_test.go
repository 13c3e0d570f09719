// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sample

import (
	"slices"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	evening := time.Date(2026, 12, 31, 23, 0, 0, 0, time.FixedZone("west", -2*60*60))
	for _, c := range []struct {
		extent, seed string
		want         Sweep
		refused      bool
	}{
		{want: Sweep{Default, 20270101}},
		{extent: "sample", seed: "7", want: Sweep{Sample, 7}},
		{extent: "all", want: Sweep{All, 20270101}},
		{extent: "some", refused: true},
		{seed: "2027-01-01", refused: true},
	} {
		got, err := parse(c.extent, c.seed, evening)
		if got != c.want || (err != nil) != c.refused {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestDraw(t *testing.T) {
	cases := []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	seen := map[int]bool{}
	for day := range uint64(31) {
		night := Sweep{Sample, 20270101 + day}
		drawn := Draw(night, 3, cases)
		again := Draw(night, 3, cases)
		if len(drawn) != 3 || !slices.IsSorted(drawn) || !slices.Equal(drawn, again) {
			t.Fatalf("%s drew %v, then %v", night, drawn, again)
		}
		for _, c := range drawn {
			seen[c] = true
		}
	}
	if len(seen) != len(cases) {
		t.Errorf("a month drew only %v", seen)
	}
	for _, whole := range [][]int{Draw(Sweep{}, 3, cases), Draw(Sweep{Extent: All}, 3, cases), Draw(Sweep{Extent: Sample}, 11, cases)} {
		if !slices.Equal(whole, cases) {
			t.Errorf("got %v, want every case", whole)
		}
	}
}
