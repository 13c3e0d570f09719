// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// FollowConsul adds what Consul's dashboards and alerts need: its prefix, quantiles, its runtime gauges, and the samples of
// ConsulTimer. It removes and renames nothing.
func (s *Sink) FollowConsul() { s.consul.Store(true) }

// FollowsConsul reports whether FollowConsul was called. The sink may be nil.
func (s *Sink) FollowsConsul() bool { return s != nil && s.consul.Load() }

// A Timer measures one duration. The zero value measures nothing.
type Timer struct {
	series *Series
	start  time.Time
}

// ConsulTimer starts a measurement if the sink follows Consul.
func (s *Sink) ConsulTimer(name string, labels ...Label) Timer {
	if !s.FollowsConsul() {
		return Timer{}
	}
	return Timer{s.Sample(name, labels...), time.Now()}
}

// Stop records the measurement.
func (t Timer) Stop() {
	if t.series != nil {
		t.series.AddDuration(time.Since(t.start))
	}
}

// ConsulCount adds n to a counter if the sink follows Consul. With 0, it only creates the counter, so that a rate includes
// the first event.
func (s *Sink) ConsulCount(name string, n float64, labels ...Label) {
	if s.FollowsConsul() {
		s.Counter(name, labels...).Add(n)
	}
}

// A served is a series under one of its names.
type served struct {
	*Series
	as string
}

// served returns what a handler serves. Without a configured prefix, a sink that follows Consul has each series twice, so that
// the alerts for both products work.
func (s *Sink) served(names *Names) (all []served) {
	series := append(s.all(), s.computedToServe(names)...)
	all = make([]served, 0, len(series))
	for _, m := range series {
		name, included := names.of(m.name)
		if !included {
			continue
		}
		all = append(all, served{m, name})
		if names.Prefix == "" && s.FollowsConsul() {
			all = append(all, served{m, consulPrefix + "." + name})
		}
	}
	return all
}

// maxKept limits the measurements of an interval from which quantiles are computed.
const maxKept = 1024

// keep offers a measurement that count already includes. Each one is kept with the same probability.
func (a *aggregate) keep(v float64) {
	if len(a.kept) < maxKept {
		a.kept = append(a.kept, v)
	} else if i := rand.IntN(a.count); i < maxKept {
		a.kept[i] = v
	}
}

// quantiles returns those of the interval that finished returns, for a name with a prefix. As in Consul, they are NaN
// without a recent measurement.
func (m served) quantiles(now time.Time) map[float64]float64 {
	if !m.sink.FollowsConsul() || m.as == m.name {
		return nil
	}
	m.mu.Lock()
	kept := slices.Clone(m.finishedLocked(now).kept)
	m.mu.Unlock()
	slices.Sort(kept)
	all := map[float64]float64{}
	for _, q := range []float64{0.5, 0.9, 0.99} {
		all[q] = math.NaN()
		if len(kept) > 0 {
			all[q] = kept[int(math.Ceil(q*float64(len(kept))))-1]
		}
	}
	return all
}
