// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/filter"
)

// filterParam is ?filter.
type filterParam struct {
	Text   string
	parsed *filter.Filter
	// Set by BindFilter.
	ctx     context.Context //nolint:containedctx // the request's
	maxCost int
}

// BindFilter ties the evaluation of ?filter to a request and to the node's limit.
func (p *Params) BindFilter(ctx context.Context, maxCost int) {
	p.Filter.ctx, p.Filter.maxCost = ctx, maxCost
}

// Parse checks the filter, if there is one. Call it before a blocking query waits.
func (f *filterParam) Parse() (err error) {
	if f.Text == "" || f.parsed != nil {
		return nil
	}
	if f.parsed, err = filter.Parse(f.ctx, f.Text); err != nil && f.ctx.Err() == nil {
		return BadRequest("Failed to create boolean expression evaluator: %v", err)
	}
	return err
}

func filterError(err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, filter.ErrTooCostly):
		return BadRequest("Failed to filter: %v: simplify it, or raise limits.filter_max_cost", err)
	}
	return BadRequest("Failed to filter: %v", err)
}

// Matcher returns a function that applies ?filter to the elements of one response. The filter must not be empty.
func Matcher[T any](p *Params) (func(T) (bool, error), error) {
	f := &p.Filter
	if err := f.Parse(); err != nil {
		return nil, err
	}
	m, err := filter.NewMatcher[T](f.ctx, f.parsed, f.maxCost)
	if err != nil {
		return nil, filterError(err)
	}
	return func(element T) (bool, error) {
		ok, err := m.Match(element)
		if err != nil {
			return false, filterError(err)
		}
		return ok, nil
	}, nil
}

// Select calls keep with each key whose element ?filter selects. The filter must not be empty.
func Select[K, T any](p *Params, all iter.Seq2[K, T], keep func(K, T)) error {
	matches, err := Matcher[T](p)
	if err != nil {
		return err
	}
	for key, element := range all {
		ok, err := matches(element)
		if err != nil {
			return err
		}
		if ok {
			keep(key, element)
		}
	}
	return nil
}

// Filtered returns the elements that match ?filter. A filter refers to fields of the response, as in ServiceMeta.version
// == "2".
func Filtered[T any](p *Params, all []T) ([]T, error) {
	if p.Filter.Text == "" {
		return all, nil
	}
	selected := []T{}
	err := Select(p, slices.All(all), func(_ int, element T) { selected = append(selected, element) })
	return selected, err
}

// FilteredMap is like Filtered for elements by ID.
func FilteredMap[T any](p *Params, all map[string]T) (map[string]T, error) {
	if p.Filter.Text == "" {
		return all, nil
	}
	selected := map[string]T{}
	err := Select(p, maps.All(all), func(id string, element T) { selected[id] = element })
	return selected, err
}

// WriteFiltered responds with the elements that ?filter selects.
func WriteFiltered[T any](w http.ResponseWriter, p *Params, all []T) error {
	selected, err := Filtered(p, all)
	if err != nil {
		return err
	}
	return WriteJSON(w, selected, p.Pretty)
}
