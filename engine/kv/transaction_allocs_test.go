// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"slices"
	"testing"
)

// TestTxnAllocations fails if a buffer grows by steps.
func TestTxnAllocations(t *testing.T) {
	count := func(n int) float64 {
		ops := slices.Repeat([]TxnOp{{Verb: VerbSet, Key: "k", Value: make([]byte, 1024)}}, n)
		return testing.AllocsPerRun(20, func() {
			if _, err := decodeTxn(AppendTxn(nil, ops), lastKeyVerb); err != nil {
				t.Fatal(err)
			}
		})
	}
	if one, all := count(1), count(MaxTxnOps); all > one {
		t.Errorf("%d operations need %v allocations, and one needs %v", MaxTxnOps, all, one)
	}
}
