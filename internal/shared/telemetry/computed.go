// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"context"
	"strings"
	"time"
)

// computeWait is how long a response waits for Names.Computed. A slow source must not make a scrape time out.
const computeWait = 500 * time.Millisecond

// A Reading is the value of a gauge that the sink does not hold.
type Reading struct {
	Name   string
	Labels []Label
	Value  float64
	// Text means that the labels hold sentences. It is not pushed, because StatsD makes labels a part of the name.
	Text bool
}

// computed returns the readings of names as series.
func (s *Sink) computed(ctx context.Context, names *Names, withText bool) (all []*Series) {
	if names.Computed == nil {
		return nil
	}
	for _, r := range names.Computed(ctx) {
		if r.Text && !withText {
			continue
		}
		m := &Series{name: r.Name, kind: gauge, sink: s}
		for _, l := range r.Labels {
			m.labels = append(m.labels, Label{Name: l.Name, Value: strings.ToValidUTF8(l.Value, "?")}) // Prometheus accepts nothing else
		}
		m.Set(r.Value)
		all = append(all, m)
	}
	return all
}

// computedToServe returns the readings for a response.
func (s *Sink) computedToServe(names *Names) []*Series {
	ctx, cancel := context.WithTimeout(context.Background(), computeWait)
	defer cancel()
	return s.computed(ctx, names, true)
}

// computedToPush returns the readings that are available without waiting.
func (s *Sink) computedToPush(names *Names) []*Series {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return s.computed(ctx, names, false)
}
