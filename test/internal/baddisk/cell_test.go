// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"slices"
	"testing"
)

func TestCoverHasEveryValue(t *testing.T) {
	all := Cells()
	chosen := Cover(all)
	t.Logf("%d of %d cells", len(chosen), len(all))
	if !slices.Equal(chosen, Cover(all)) {
		t.Error("the selection is not deterministic")
	}
	want := func(value any, has func(Cell) bool) {
		if !slices.ContainsFunc(chosen, has) {
			t.Errorf("no cell has %v", value)
		}
	}
	for _, f := range slices.Concat(DiskFaults, FileFaults) {
		want(f, func(c Cell) bool { return c.Fault == f || f == ZeroedBlock })
	}
	for _, f := range Files {
		want(f, func(c Cell) bool { return c.File == f })
	}
	for _, s := range Situations {
		want(s, func(c Cell) bool { return c.Situation == s })
	}
}
