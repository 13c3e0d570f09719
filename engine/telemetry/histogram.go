// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// A sample of milliseconds also has a histogram if the catalogue lists its name with this suffix. The histogram is a
// metric of its own, in seconds, so the sample keeps its name, type and unit.
const histogramSuffix = ".seconds"

// bounds are the upper bounds of the buckets, in milliseconds.
var bounds = [...]float64{0.25, 0.5, 1, 2, 3, 5, 7.5, 10, 20, 30, 50, 75, 100, 200, 300, 500, 1000, 2500, 5000, 10000}

// buckets counts measurements by the lowest bound that includes them.
type buckets [len(bounds)]uint64

// newBuckets returns nil for a sample without a histogram.
func newBuckets(sample string) *buckets {
	if !slices.ContainsFunc(catalogue, func(d Description) bool { return d.Name == sample+histogramSuffix }) {
		return nil
	}
	return new(buckets)
}

func (b *buckets) add(ms float64) {
	for i, bound := range &bounds {
		if ms <= bound {
			b[i]++
			return
		}
	}
}

// histogram returns the histogram of a series, or nil.
func (s *Series) histogram(labels, values []string) prometheus.Metric {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.buckets == nil {
		return nil
	}
	cumulative, total := make(map[float64]uint64, len(bounds)), uint64(0)
	for i, n := range s.mu.buckets {
		total += n
		cumulative[bounds[i]/1000] = total
	}
	name := s.name + histogramSuffix
	return prometheus.MustNewConstHistogram(prometheus.NewDesc(promName(name), help(name), labels, nil), s.mu.count, s.mu.sum/1000, cumulative, values...)
}
