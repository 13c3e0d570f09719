// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A list response is built in three steps, each once per version of the data:
//
//	step       depends on                              cost after a change
//	elements   the path, ?tag and ?node-meta           a comparison per element
//	mask       the token's rules (visibility.go)       nothing for a token that sees every element
//	body       the mask, ?passing, ?filter, ?pretty    decoding and encoding of the changed elements that it contains
//
// The elements include those that the token may not read, and reach a response only through a mask.

const (
	// rowCost is the effort of visiting a row without decoding it, in the unit of memo.Work.Spend.
	rowCost = 32
	// elementBytes is the memory of an element without its JSON and its value, and valueFactor the ratio of a decoded value's
	// memory to the size of its rows.
	elementBytes = 256
	valueFactor  = 2
)

// A listing describes a response that is a list of T.
type listing[T any] struct {
	// key is the cache key for the results of rows and decode. It is combined with version, the partition, ?tag and
	// ?node-meta.
	key     string
	version uint64
	// rows yields the rows of the elements in the order of the response. Rows that an element does not depend on are zero.
	rows   iter.Seq2[kv.Instance, names]
	decode func(*kv.Instance) T
	// passing omits the elements with a check that does not pass.
	passing bool
	sight   sight
}

// An element is one item of a list. Successive versions of the list share it as long as its rows are unchanged.
type element[T any] struct {
	rows  kv.Instance
	names names
	size  int // of the rows' JSON

	// These are set on first use. Only the lists for ?filter retain value.
	json  atomic.Pointer[[]byte]
	value atomic.Pointer[T]
}

// identity returns the rows that identify an element within its list. It works for lists of nodes, instances and checks.
func identity(rows *kv.Instance) [3]kv.Row {
	id := [3]kv.Row{rows.Node, rows.Service}
	if len(rows.Checks) > 0 {
		id[2] = rows.Checks[0]
	}
	return id
}

// serve responds with the list.
func (l *listing[T]) serve(e *Endpoints, w http.ResponseWriter, r *http.Request, p *request.Params, c acl.View) error {
	ctx := r.Context()
	key := memo.Key(l.key, selection(p), strconv.FormatBool(p.Filter.Text != ""))
	elements, err := memo.Get(ctx, e.cache, key, l.version, func(previous []*element[T]) ([]*element[T], int, error) {
		return l.elements(e.cache.Work(ctx), previous, p.Filter.Text != "")
	})
	if err != nil {
		return err
	}
	visible, err := l.sight.mask(ctx, e.cache, key, l.version, len(elements), func(i int) names { return elements[i].names })
	if err != nil {
		return err
	}
	var body *memo.Body
	if p.Near != "" { // coordinates have no version, so only the elements are shared
		body, err = l.body(ctx, e.cache, p, elements, visible, prepared.From(c, p.Near, e.node.OriginNode(r), e.clientAddress(r)), e.node.Coordinates())
	} else {
		key = memo.Key(key, visible.digest, p.Filter.Text, strconv.FormatBool(l.passing), strconv.FormatBool(p.Pretty))
		body, err = memo.Get(ctx, e.cache, key, l.version, func(*memo.Body) (*memo.Body, int, error) {
			return sized(l.body(ctx, e.cache, p, elements, visible, "", nil))
		})
	}
	if err != nil {
		return err
	}
	return request.WriteBody(w, r, e.cache, body)
}

// selection returns the part of a key for the partition, ?tag and ?node-meta.
func selection(p *request.Params) string {
	set := func(all []string) string { return memo.Key(slices.Compact(slices.Sorted(slices.Values(all)))...) }
	return memo.Key(p.Partition, set(p.Tags), set(p.NodeMeta))
}

func sized(body *memo.Body, err error) (*memo.Body, int, error) {
	if err != nil {
		return nil, 0, err
	}
	return body, body.Size(), nil
}

// elements lists the rows without decoding them, and reuses the unchanged elements of previous.
func (l *listing[T]) elements(work *memo.Work, previous []*element[T], withValues bool) (all []*element[T], bytes int, _ error) {
	defer work.Done()
	if err := work.Spend(len(previous) * rowCost); err != nil {
		return nil, 0, err
	}
	known := make(map[[3]kv.Row]*element[T], len(previous))
	for _, one := range previous {
		known[identity(&one.rows)] = one
	}
	all = make([]*element[T], 0, len(previous))
	for rows, names := range l.rows {
		one := known[identity(&rows)]
		if one == nil || !one.rows.Same(&rows) {
			one = &element[T]{rows: rows, names: names, size: len(rows.Node.JSON()) + len(rows.Service.JSON())}
			for _, check := range rows.Checks {
				one.size += len(check.JSON())
			}
		}
		all = append(all, one)
		if bytes += elementBytes + one.size; withValues {
			bytes += valueFactor * one.size
		}
		if err := work.Spend(rowCost); err != nil {
			return nil, 0, err
		}
	}
	return all, bytes, nil
}

// body selects and encodes elements. It sorts them by their distance from the node near, unless that is empty.
func (l *listing[T]) body(ctx context.Context, cache *memo.Cache, p *request.Params, elements []*element[T], visible mask, near string, where proximity.Map) (*memo.Body, error) {
	var chosen []*element[T]
	cost := 0
	for i, one := range elements {
		if !visible.has(i) || l.passing && !passes(one.rows.Checks) {
			continue
		}
		chosen = append(chosen, one)
		if cost += rowCost + len(p.Filter.Text); one.json.Load() == nil || p.Filter.Text != "" || p.Pretty {
			cost += one.size
		}
	}
	work := cache.Work(ctx)
	defer work.Done()
	if err := work.Spend(cost); err != nil {
		return nil, err
	}
	proximity.Sort(chosen, near, where, func(one **element[T]) string { return (*one).names.node })
	if p.Filter.Text != "" {
		var selected []*element[T]
		if err := request.Select(p, l.values(chosen), func(one *element[T], _ T) { selected = append(selected, one) }); err != nil {
			return nil, err
		}
		chosen = selected
	}
	encoded := make([][]byte, len(chosen))
	for i, one := range chosen {
		var err error
		if encoded[i], err = l.encode(one); err != nil {
			return nil, err
		}
	}
	return request.Format(p, memo.NewArray(encoded))
}

// values yields the elements with their values, which they then retain.
func (l *listing[T]) values(elements []*element[T]) iter.Seq2[*element[T], T] {
	return func(yield func(*element[T], T) bool) {
		for _, one := range elements {
			if one.value.Load() == nil {
				one.value.Store(new(l.decode(&one.rows)))
			}
			if !yield(one, *one.value.Load()) {
				return
			}
		}
	}
}

func (l *listing[T]) encode(one *element[T]) ([]byte, error) {
	if encoded := one.json.Load(); encoded != nil {
		return *encoded, nil
	}
	value := one.value.Load()
	if value == nil {
		value = new(l.decode(&one.rows))
	}
	encoded, err := json.Marshal(value)
	if err == nil {
		one.json.Store(&encoded)
	}
	return encoded, err
}
