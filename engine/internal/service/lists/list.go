// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package lists keeps lists of the catalog current at a cost that follows the changes (list.go), and decides which of their
// entries a token may see (sight.go). All its values are immutable, and none retains a kv.Catalog.
package lists

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"iter"
)

const (
	// RowCost is the effort of visiting an element without decoding it, in the unit of cpugate.Work.Spend.
	RowCost = 32
	// skipCost is the effort of passing over a row.
	skipCost = 4
	// EntryBytes estimates the memory of an entry of a List, with its key but without what its value points to.
	EntryBytes = sorted.EntryBytes + 48

	// A list follows up to minChanges touched rows, and changesPerElement more for each of its elements. Beyond that, comparing
	// all its elements is cheaper.
	minChanges        = 64
	changesPerElement = 4
)

// A List has a value for the elements of a kv.Selection, by their keys. The zero value is empty.
type List[V comparable] struct {
	sorted.Map[V]

	position kv.Position
	elements int // of the selection when it was last listed in full, including those without a value
}

// At returns the list in another state of the catalog, which may be older. s and value must mean the same in each call.
//
// value is called for each element that may have changed, with its last value or zero. It returns that if it is still right, and
// zero to omit the element. spend is cpugate.Work.Spend, and the only source of errors.
func (l List[V]) At(c kv.Catalog, s kv.Selection, spend func(int) error, value func(last V, rows kv.Instance) V) (List[V], error) {
	next := List[V]{position: c.Position(), elements: l.elements}
	changed, known := c.SelectChanged(s, l.position, minChanges+changesPerElement*max(l.Len(), l.elements))
	if !known {
		if err := spend(skipCost * c.Skipped(s)); err != nil {
			return List[V]{}, err
		}
		changed = l.everything(c, s)
		next.elements = 0
	}
	var changes []sorted.Entry[V]
	for rows, listed := range changed {
		if err := spend(RowCost); err != nil {
			return List[V]{}, err
		}
		last := l.Get(rows.Key)
		change := sorted.Entry[V]{Key: rows.Key}
		if listed {
			change.Value = value(last, rows)
		}
		if change.Value != last {
			changes = append(changes, change)
		}
		if listed && !known {
			next.elements++
		}
	}
	next.Map = l.With(changes)
	return next, nil
}

// everything takes the place of Catalog.SelectChanged. It yields all elements, and the keys that the list must lose.
func (l List[V]) everything(c kv.Catalog, s kv.Selection) iter.Seq2[kv.Instance, bool] {
	return func(yield func(kv.Instance, bool) bool) {
		listed := make(map[string]bool, l.Len())
		for rows := range c.Select(s) {
			if l.Len() > 0 {
				listed[rows.Key] = true
			}
			if !yield(rows, true) {
				return
			}
		}
		for key := range l.All() {
			if !listed[key] && !yield(kv.Instance{Key: key}, false) {
				return
			}
		}
	}
}

// Unlimited is the spend function of a caller that does not take turns.
func Unlimited(int) error { return nil }

// Rows is the value function for a list of the elements themselves.
func Rows(last *kv.Instance, rows kv.Instance) *kv.Instance {
	if last != nil && last.Same(&rows) {
		return last
	}
	return new(rows)
}

// JSONBytes returns the size of an element's rows.
func JSONBytes(rows *kv.Instance) int {
	size := len(rows.Node.JSON()) + len(rows.Service.JSON())
	for _, check := range rows.Checks {
		size += len(check.JSON())
	}
	return size
}
