// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"context"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A list response is built in three steps, each once per version of the data, and each from its own previous version:
//
//	step       depends on                               cost after a change
//	sight      the token's rules (visibility.go)        nothing, unless an entry was added, removed or renamed
//	elements   the path, ?tag and ?node-meta            a lookup for each touched row (elements.go)
//	response   the sight, ?passing and ?filter          decoding, filtering and encoding of the changed elements
//
// The elements include those that the token may not read, and reach a response only through choose.

// A listing describes a response that is a list of T.
type listing[T any] struct {
	// key is the cache key for the results of selection, split and decode. It is combined with version, the partition, and the
	// tags and metadata of the selection.
	key     string
	version uint64
	// selection applies to catalog, unless a client node has set view.
	selection kv.Selection
	catalog   kv.Catalog
	view      *views.Content
	// split, unless it is nil, turns an entry of the selection into the rows of any number of elements. Their keys determine the
	// order of the response. Rows that an element does not depend on are zero.
	split  func(kv.Instance) []kv.Instance
	decode func(*kv.Instance) T
	// passing omits the elements with a check that does not pass.
	passing bool
	sight   lists.Sight
}

// A response is one version of a list, as some requests see it.
type response struct {
	chosen sorted.Derived[*encoding]
	body   *memo.Body
}

// serve responds with the list.
func (l *listing[T]) serve(e *Endpoints, w http.ResponseWriter, r *http.Request, p *request.Params, c acl.ReadableCatalog) error {
	ctx := r.Context()
	key := memo.Key(l.elementsKey(p), l.sight.Nodes, l.sight.Services, p.Filter.Text, strconv.FormatBool(l.passing))
	shared, err := memo.Get(ctx, e.cache, key, l.version, func(ctx context.Context, previous response) (response, int, error) {
		return l.nextResponse(ctx, e.cache, p, previous)
	})
	if err != nil {
		return err
	}
	if p.Near == "" {
		return request.WriteShared(w, r, p, e.cache, key, l.version, shared.body)
	}
	near := prepared.From(c, p.Near, e.node.OriginNode(r), clientAddress(r))
	return request.WriteComputed(w, r, p, func(work *cpugate.Work) (*memo.Body, error) {
		return shared.byDistance(work, near, e.node.Coordinates)
	})
}

func (l *listing[T]) nextResponse(ctx context.Context, cache *memo.Cache, p *request.Params, previous response) (response, int, error) {
	all, err := l.elements(ctx, cache, p)
	if err != nil {
		return response{}, 0, err
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	chosen, err := choose(work, p, previous.chosen, all, choice[T, *encoding]{
		admits: func(one *element[T]) bool { return l.sight.Sees(one.names) && (!l.passing || passes(one.rows.Checks)) },
		value:  l.value,
		result: func(one *element[T]) (*encoding, error) { return l.encode(work, one) },
	})
	if err != nil {
		return response{}, 0, err
	}
	body := previous.body
	if body == nil || !chosen.Same(previous.chosen.Map) {
		body = memo.Paged(body, memo.Array, chosen.Map, (*encoding).bytes)
	}
	return response{chosen, body}, body.Size() + lists.EntryBytes*chosen.Len() + sorted.SourceBytes*all.Len(), nil
}

// A choice describes which elements a response uses, and what it keeps of them.
type choice[T any, R comparable] struct {
	admits func(*element[T]) bool // ?filter sees no others
	value  func(*element[T]) T    // what ?filter sees
	result func(*element[T]) (R, error)
}

// choose applies a choice and ?filter to the elements that have changed since previous.
func choose[T any, R comparable](
	work *cpugate.Work, p *request.Params, previous sorted.Derived[R], all sorted.Map[*element[T]], c choice[T, R],
) (chosen sorted.Derived[R], err error) {
	var matches func(T) (bool, error)
	if p.Filter.Text != "" {
		matches, err = request.Matcher[T](work, p)
		if err != nil {
			return chosen, err
		}
	}
	chosen, err = sorted.Derive(previous, all, func(one *element[T]) (none R, _ error) {
		if err := work.Spend(lists.RowCost); err != nil || !c.admits(one) {
			return none, err
		}
		if matches == nil {
			return c.result(one)
		}
		if err := work.Spend(one.size); err != nil {
			return none, err
		}
		if ok, err := matches(c.value(one)); !ok {
			return none, err
		}
		return c.result(one)
	})
	if err != nil && previous.HasSource() {
		// The cost of a filter is limited on average, so the whole list may afford an element that the changes alone cannot.
		return choose(work, p, sorted.Derived[R]{}, all, c)
	}
	return chosen, err
}

// byDistance returns the body for ?near. Coordinates have no version, so it is not shared.
func (r response) byDistance(work *cpugate.Work, near string, where func() proximity.Map) (*memo.Body, error) {
	if err := work.Spend(r.chosen.Len() * lists.RowCost); err != nil {
		return nil, err
	}
	chosen := r.chosen.Values()
	proximity.Sort(chosen, near, where(), func(one **encoding) string { return (*one).node })
	encoded := make([][]byte, len(chosen))
	for i, one := range chosen {
		encoded[i] = one.json
	}
	return memo.NewArray(encoded), nil
}
