// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// all returns the series in order of name and labels. The caller may append to the result, but must not modify it.
func (s *Sink) all() []*Series {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ordered == nil {
		for _, id := range slices.Sorted(maps.Keys(s.series)) {
			s.ordered = append(s.ordered, s.series[id])
		}
	}
	return slices.Clip(s.ordered)
}

// Summary returns the last finished interval in the format of Consul's /v1/agent/metrics.
func (s *Sink) Summary(now time.Time) metrics.MetricsSummary { return s.summary(now, &Names{}) }

func (s *Sink) summary(now time.Time, names *Names) metrics.MetricsSummary {
	sum := metrics.MetricsSummary{
		Timestamp: now.Add(-Interval).Truncate(Interval).UTC().Format("2006-01-02 15:04:05 +0000 UTC"),
		Gauges:    []metrics.GaugeValue{}, PrecisionGauges: []metrics.PrecisionGaugeValue{}, Points: []metrics.PointValue{},
		Counters: []metrics.SampledValue{}, Samples: []metrics.SampledValue{},
	}
	for _, m := range s.served(names) {
		name := m.as
		if m.kind == gauge {
			m.mu.Lock()
			v := m.mu.value
			m.mu.Unlock()
			sum.Gauges = append(sum.Gauges, metrics.GaugeValue{Name: name, Value: float32(v), DisplayLabels: m.labelMap()})
			continue
		}
		a := m.finished(now)
		if a.count == 0 {
			continue
		}
		v := metrics.SampledValue{Name: name, DisplayLabels: m.labelMap(), Mean: a.mean(), Stddev: a.stddev(), AggregateSample: &metrics.AggregateSample{
			Count: a.count, Rate: a.sum / Interval.Seconds(), Sum: a.sum, SumSq: a.sumSq, Min: a.min, Max: a.max, LastUpdated: a.last,
		}}
		if m.kind == counter {
			sum.Counters = append(sum.Counters, v)
		} else {
			sum.Samples = append(sum.Samples, v)
		}
	}
	return sum
}

func (s *Series) labelMap() map[string]string {
	labels := make(map[string]string, len(s.labels))
	for _, l := range s.labels {
		labels[l.Name] = l.Value
	}
	return labels
}

// JSON returns a handler that serves Summary.
func (s *Sink) JSON() http.Handler { return s.JSONWith(Names{}) }

// JSONWith is like JSON, with other names.
func (s *Sink) JSONWith(names Names) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		summary := s.summary(time.Now(), &names)
		summary.Gauges = append(summary.Gauges, s.runtimeGauges(&names)...)
		b, err := json.Marshal(summary)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(b) // fails only if the client has disconnected
	})
}

// Prometheus returns a handler that serves the Prometheus text format, including the metrics of the Go runtime and the
// process.
func (s *Sink) Prometheus() http.Handler { return s.PrometheusWith(Names{}) }

// PrometheusWith is like Prometheus, with other names.
func (s *Sink) PrometheusWith(names Names) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(&collector{s: s, names: &names}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return compressed(promhttp.HandlerFor(r, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, DisableCompression: true}))
}

// collector exports a sink to Prometheus.
type collector struct {
	s     *Sink
	names *Names
	// described has the descriptions of the last scrape, which the next one reuses and replaces.
	described atomic.Pointer[map[served]description]
}

// A description is what Prometheus knows about a series under one name.
type description struct {
	own       *prometheus.Desc
	histogram *prometheus.Desc // nil unless the series has one
}

func (m served) describe() description {
	labels := make(prometheus.Labels, len(m.labels))
	for _, l := range m.labels {
		labels[promName(l.Name)] = l.Value
	}
	d := description{own: prometheus.NewDesc(promName(m.as), help(m.name), nil, labels)}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.buckets != nil {
		d.histogram = prometheus.NewDesc(promName(m.as+histogramSuffix), help(m.name+histogramSuffix), nil, labels)
	}
	return d
}

// Describe implements prometheus.Collector. It sends nothing, because the metrics are not known in advance.
func (*collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	if c.s.FollowsConsul() {
		names := *c.names
		names.OmitHostname = true // Prometheus adds the label instance
		for _, g := range c.s.runtimeGauges(&names) {
			desc := prometheus.NewDesc(promName(g.Name), "A gauge of the Go runtime.", nil, nil)
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(g.Value))
		}
	}
	var last map[served]description
	if known := c.described.Load(); known != nil {
		last = *known
	}
	described := make(map[served]description, len(last))
	for _, m := range c.s.served(c.names) {
		d, known := last[m]
		if !known {
			d = m.describe()
		}
		described[m] = d
		m.mu.Lock()
		value, count, sum := m.mu.value, m.mu.count, m.mu.sum
		m.mu.Unlock()
		switch m.kind {
		case gauge:
			ch <- prometheus.MustNewConstMetric(d.own, prometheus.GaugeValue, value)
		case counter:
			ch <- prometheus.MustNewConstMetric(d.own, prometheus.CounterValue, sum)
		default:
			ch <- prometheus.MustNewConstSummary(d.own, count, sum, m.quantiles(time.Now()))
			if d.histogram != nil {
				ch <- m.histogram(d.histogram)
			}
		}
	}
	c.described.Store(&described)
}

// promName replaces the characters that Prometheus does not allow in a name.
func promName(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '_', r == ':':
			return r
		}
		return '_'
	}, s)
}

// runtimeGauges returns the Go runtime's gauges under Consul's names, which include the host name. Reading them does not
// stop the world.
func (s *Sink) runtimeGauges(names *Names) (all []metrics.GaugeValue) {
	prefix := cmp.Or(names.Prefix, consulPrefix) + "."
	if host, err := os.Hostname(); err == nil && !names.OmitHostname {
		prefix += host + "."
	}
	prefix += "runtime."
	if name := prefix + "total_gc_pause_ns"; s.FollowsConsul() && names.includes(name) {
		var gc debug.GCStats
		debug.ReadGCStats(&gc)
		all = append(all, metrics.GaugeValue{Name: name, Value: float32(gc.PauseTotal), DisplayLabels: map[string]string{}})
	}
	for _, m := range []struct{ name, source string }{
		{"alloc_bytes", "/memory/classes/heap/objects:bytes"},
		{"heap_objects", "/gc/heap/objects:objects"},
		{"num_goroutines", "/sched/goroutines:goroutines"},
		{"sys_bytes", "/memory/classes/total:bytes"},
		{"total_gc_runs", "/gc/cycles/total:gc-cycles"},
	} {
		if !names.includes(prefix + m.name) {
			continue
		}
		sample := []runtimemetrics.Sample{{Name: m.source}}
		runtimemetrics.Read(sample)
		all = append(all, metrics.GaugeValue{Name: prefix + m.name, Value: float32(sample[0].Value.Uint64()), DisplayLabels: map[string]string{}})
	}
	return all
}
