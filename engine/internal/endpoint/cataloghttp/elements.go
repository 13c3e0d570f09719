// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// elementBytes is the memory of an element without its JSON and its value, and valueFactor the ratio of a decoded value's
	// memory to the size of its rows.
	elementBytes = 384
	valueFactor  = 2
)

// An element is one item of a list. Successive versions of the list share it as long as its rows are unchanged.
type element[T any] struct {
	rows  kv.Instance
	names lists.Names
	size  int // of the rows' JSON

	// These are set on first use. Only the lists for ?filter retain value.
	encoding atomic.Pointer[encoding]
	value    atomic.Pointer[T]
}

// An encoding is what a response retains of an element.
type encoding struct {
	json []byte
	node string // for ?near
}

func (e *encoding) bytes() []byte { return e.json }

// elements are one version of a list, including the elements that a token may not read.
type elements[T any] struct {
	sorted.Map[*element[T]]

	size int // of all rows' JSON
	// The elements stem from listed on a server, and from viewed on a client node.
	listed lists.List[*kv.Instance]
	viewed sorted.Derived[*kv.Instance]
}

// elementsKey returns the cache key of the listing's elements.
func (l *listing[T]) elementsKey(p *request.Params) string {
	set := func(all []string) string { return memo.Key(slices.Compact(slices.Sorted(slices.Values(all)))...) }
	return memo.Key(l.key, p.Partition, set(l.selection.Tags), set(l.selection.NodeMeta), strconv.FormatBool(p.Filter.Text != ""))
}

// elements returns the elements of the listing's version, without decoding them.
func (l *listing[T]) elements(ctx context.Context, cache *memo.Cache, p *request.Params) (sorted.Map[*element[T]], error) {
	all, err := memo.Get(ctx, cache, l.elementsKey(p), l.version, func(ctx context.Context, previous elements[T]) (elements[T], int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		next, err := l.nextElements(work, previous)
		bytes := elementBytes*next.Len() + next.size
		if p.Filter.Text != "" {
			bytes += valueFactor * next.size
		}
		return next, bytes, err
	})
	return all.Map, err
}

func (l *listing[T]) nextElements(work *cpugate.Work, previous elements[T]) (next elements[T], err error) {
	var changes iter.Seq[sorted.Change[*kv.Instance]]
	if l.view == nil {
		next.listed, err = previous.listed.At(l.catalog, l.selection, work.Spend, lists.Rows)
		changes = sorted.Diff(previous.listed.Map, next.listed.Map)
	} else {
		next.viewed, err = sorted.Derive(previous.viewed, l.view.Items, func(item *viewproto.Item) (rows *kv.Instance, _ error) {
			if len(kv.SelectInstances([]kv.Instance{item.Instance}, l.selection.NodeMeta, l.selection.Tags)) > 0 {
				rows = &item.Instance
			}
			return rows, work.Spend(lists.RowCost)
		})
		changes = sorted.Diff(previous.viewed.Map, next.viewed.Map)
	}
	if err != nil {
		return next, err
	}
	var removed, added []sorted.Entry[*element[T]]
	for change := range changes {
		if err := work.Spend(lists.RowCost); err != nil {
			return next, err
		}
		for _, rows := range l.rowsOf(change.Old) {
			removed = append(removed, sorted.Entry[*element[T]]{Key: rows.Key})
		}
		for _, rows := range l.rowsOf(change.New) {
			one := previous.Get(rows.Key)
			if one == nil || !one.rows.Same(&rows) {
				one = &element[T]{rows: rows, names: namesOf(&rows), size: lists.JSONBytes(&rows)}
			}
			added = append(added, sorted.Entry[*element[T]]{Key: rows.Key, Value: one})
		}
	}
	next.Map = previous.With(append(removed, added...))
	next.size = previous.size + sorted.Growth(previous.Map, next.Map, func(one *element[T]) int { return one.size })
	return next, nil
}

// rowsOf returns the rows of the elements for an entry of the selection, which may be nil.
func (l *listing[T]) rowsOf(selected *kv.Instance) []kv.Instance {
	switch {
	case selected == nil:
		return nil
	case l.split == nil:
		return []kv.Instance{*selected}
	}
	return l.split(*selected)
}

// value returns the value of an element, which then retains it.
func (l *listing[T]) value(one *element[T]) T {
	if one.value.Load() == nil {
		one.value.Store(new(l.decode(&one.rows)))
	}
	return *one.value.Load()
}

func (l *listing[T]) encode(work *cpugate.Work, one *element[T]) (*encoding, error) {
	if known := one.encoding.Load(); known != nil {
		return known, nil
	}
	if err := work.Spend(one.size); err != nil {
		return nil, err
	}
	value := one.value.Load()
	if value == nil {
		value = new(l.decode(&one.rows))
	}
	text, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	encoded := &encoding{text, one.names.Node}
	one.encoding.Store(encoded)
	return encoded, nil
}
