// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package evict

import (
	"cmp"
	"testing"
)

// The values are the times of the last use.
func TestEntryInUseOutlastsNewOnes(t *testing.T) {
	const limit, inUse = 100, -1
	var byUse, unordered map[int]int
	for now := range 10 * limit {
		byUse = Put(byUse, inUse, now, limit, cmp.Less)
		byUse = Put(byUse, now, now, limit, cmp.Less)
		unordered = Put(unordered, now, now, limit, nil)
		if _, kept := byUse[inUse]; !kept {
			t.Fatalf("entry %d evicted the one in use", now)
		}
	}
	if len(byUse) != limit || len(unordered) != limit {
		t.Errorf("the maps have %d and %d entries, want %d", len(byUse), len(unordered), limit)
	}
}
