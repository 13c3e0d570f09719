// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A KeyRange is the keys from From up to, but excluding, To. If To is empty, it has no end.
type KeyRange struct{ From, To string }

// flagSkips is the Flags of a VerbGetTree whose value lists ranges to skip:
//
//	str from │ str to │ …
const flagSkips = 1 << 63

// Skip lets a VerbGetTree pass over ranges of keys without visiting them. The ranges must be in ascending order. If they
// contain keys, the result has the first of these without its value, which shows that something was omitted.
//
// The caller must still filter the result: the log ignores the ranges below level 10.
func (o *TxnOp) Skip(ranges []KeyRange) {
	o.Flags, o.Value = flagSkips, nil
	for _, r := range ranges {
		o.Value = wire.AppendString(wire.AppendString(o.Value, r.From), r.To)
	}
}

// treeItems returns the items of a VerbGetTree, and for each whether it stands for the skipped ones.
func (v *state) treeItems(o *txnOp, skips bool) iter.Seq2[btree.Item, bool] {
	return func(yield func(btree.Item, bool) bool) {
		var ranges wire.Reader // it fails after the last range
		if skips && o.flags == flagSkips {
			ranges.Rest = o.value
		}
		from, to := ranges.Bytes(), ranges.Bytes()
		reported := false
		for start, more := o.key, true; more; {
			more = false
			for it := range v.tree.From(start, o.key) {
				for !ranges.Failed && len(to) > 0 && bytes.Compare(it.Key, to) >= 0 {
					from, to = ranges.Bytes(), ranges.Bytes()
				}
				skipped := !ranges.Failed && bytes.Compare(it.Key, from) >= 0
				if (!skipped || !reported) && !yield(it, skipped) {
					return
				}
				if skipped {
					start, more, reported = to, len(to) > 0, true
					break
				}
			}
		}
	}
}
