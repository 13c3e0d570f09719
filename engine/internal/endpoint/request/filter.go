// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/filter"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// filterParam is ?filter.
type filterParam struct {
	Text   string
	parsed *filter.Filter
	// Set by BindFilter.
	ctx     context.Context // the request's
	maxCost int
}

// BindFilter ties the evaluation of ?filter to a request and to the node's limit.
func (p *Params) BindFilter(ctx context.Context, maxCost int) {
	p.Filter.ctx, p.Filter.maxCost = ctx, maxCost
}

// Parse checks the filter, if there is one. Call it before a blocking query waits.
func (f *filterParam) Parse() error {
	if f.Text == "" {
		return nil
	}
	work := cpugate.Begin(f.ctx)
	defer work.Done()
	return f.parse(work)
}

func (f *filterParam) parse(work *cpugate.Work) (err error) {
	if f.parsed != nil {
		return nil
	}
	f.parsed, err = filter.Parse(work, f.Text)
	if err != nil && f.ctx.Err() == nil {
		return BadRequest("Failed to create boolean expression evaluator: %v", err)
	}
	return err
}

var tooCostly = &budget.Refusal{
	Limit: "filter_max_cost", Severity: budget.Policy, Why: "a filter took too many steps", Next: "Simplify it, or raise limits.filter_max_cost",
}

func filterError(err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, filter.ErrTooCostly):
		text := fmt.Sprintf("Failed to filter: %v: simplify it, or raise limits.filter_max_cost", err)
		return &statusError{status: http.StatusBadRequest, text: text, refusal: tooCostly}
	}
	return BadRequest("Failed to filter: %v", err)
}

// Matcher returns a function that applies ?filter to the elements of one response. The filter must not be empty.
func Matcher[T any](work *cpugate.Work, p *Params) (func(T) (bool, error), error) {
	f := &p.Filter
	if err := f.parse(work); err != nil {
		return nil, err
	}
	m, err := filter.NewMatcher[T](work, f.parsed, f.maxCost)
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
func Select[K, T any](work *cpugate.Work, p *Params, all iter.Seq2[K, T], keep func(K, T)) error {
	matches, err := Matcher[T](work, p)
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
func Filtered[T any](work *cpugate.Work, p *Params, all []T) ([]T, error) {
	if p.Filter.Text == "" {
		return all, nil
	}
	selected := []T{}
	err := Select(work, p, slices.All(all), func(_ int, element T) { selected = append(selected, element) })
	return selected, err
}

// FilteredMap is like Filtered for elements by ID.
func FilteredMap[T any](work *cpugate.Work, p *Params, all map[string]T) (map[string]T, error) {
	if p.Filter.Text == "" {
		return all, nil
	}
	selected := map[string]T{}
	err := Select(work, p, maps.All(all), func(id string, element T) { selected[id] = element })
	return selected, err
}
