// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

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
	text   string
	parsed *filter.Filter
	// Set by bindFilter.
	ctx     context.Context //nolint:containedctx // the request's
	maxCost int
}

// bindFilter ties the evaluation of ?filter to a request and to the node's limit.
func (h *handler) bindFilter(r *http.Request, p *params) {
	p.filter.ctx, p.filter.maxCost = r.Context(), h.restrictions.FilterMaxCost
}

// parse checks the filter, if there is one. Call it before a blocking query waits.
func (f *filterParam) parse() (err error) {
	if f.text == "" || f.parsed != nil {
		return nil
	}
	if f.parsed, err = filter.Parse(f.ctx, f.text); err != nil && f.ctx.Err() == nil {
		return badRequest("Failed to create boolean expression evaluator: %v", err)
	}
	return err
}

func filterError(err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, filter.ErrTooCostly):
		return badRequest("Failed to filter: %v: simplify it, or raise limits.filter_max_cost", err)
	}
	return badRequest("Failed to filter: %v", err)
}

// selectFiltered calls keep with each key whose element ?filter selects. The filter must not be empty.
func selectFiltered[K, T any](f *filterParam, all iter.Seq2[K, T], keep func(K, T)) error {
	if err := f.parse(); err != nil {
		return err
	}
	m, err := filter.NewMatcher[T](f.ctx, f.parsed, f.maxCost)
	if err != nil {
		return filterError(err)
	}
	for key, element := range all {
		ok, err := m.Match(element)
		if err != nil {
			return filterError(err)
		}
		if ok {
			keep(key, element)
		}
	}
	return nil
}

// filtered returns the elements that ?filter selects by the fields of the response: ServiceMeta.version == "2".
func filtered[T any](p *params, all []T) ([]T, error) {
	if p.filter.text == "" {
		return all, nil
	}
	selected := []T{}
	err := selectFiltered(&p.filter, slices.All(all), func(_ int, element T) { selected = append(selected, element) })
	return selected, err
}

// filteredMap is filtered for elements by ID.
func filteredMap[T any](p *params, all map[string]T) (map[string]T, error) {
	if p.filter.text == "" {
		return all, nil
	}
	selected := map[string]T{}
	err := selectFiltered(&p.filter, maps.All(all), func(id string, element T) { selected[id] = element })
	return selected, err
}

// writeFiltered responds with the elements that ?filter selects.
func writeFiltered[T any](w http.ResponseWriter, p *params, all []T) error {
	selected, err := filtered(p, all)
	if err != nil {
		return err
	}
	return writeJSON(w, selected, p.pretty)
}
