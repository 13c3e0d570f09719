// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package telemetry holds the process's metrics in memory, and serves them in Consul's JSON format and in the
// Prometheus text format.
//
// hashicorp/raft records about twenty metrics per write in the global sink of go-metrics. The sinks of that package
// build strings and take a global lock each time. This sink finds a metric without allocating and locks only that
// metric, so that measuring adds no noticeable write latency.
//
// The package writes nothing to disk, and only Sink.Push starts goroutines. A sample has a count, a sum, a sum of squares, a minimum
// and a maximum. Some latencies also have a histogram.
package telemetry

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
)

// Interval is the aggregation period of the JSON format, as in Consul.
const Interval = 10 * time.Second

// Label qualifies a metric.
type Label = metrics.Label

// kind of a series.
type kind byte

const (
	gauge kind = iota
	counter
	sample
)

// Sink holds every metric; it is a sink of go-metrics. Safe for concurrent use.
type Sink struct {
	mu     sync.RWMutex
	series map[string]*Series // by id; see bounded.go
	// ordered has the values of series in the order of their IDs. It is nil after a change, until it is needed.
	ordered []*Series
	// tap receives the measurements of samples while Push runs.
	tap atomic.Pointer[tap]
	// consul is set by FollowConsul.
	consul atomic.Bool
}

var (
	_ metrics.MetricSink               = (*Sink)(nil)
	_ metrics.PrecisionGaugeMetricSink = (*Sink)(nil)
)

// New returns an empty sink.
func New() *Sink { return &Sink{series: make(map[string]*Series)} }

// Process returns the process-wide sink. There is only one, because hashicorp/raft reports only to the global sink of
// go-metrics.
var Process = sync.OnceValue(func() *Sink {
	s := New()
	receiveFromLibraries(s)
	cfg := metrics.DefaultConfig("")
	cfg.EnableHostname = false
	cfg.EnableRuntimeMetrics = false // collecting them stops the world, and the Prometheus handler has its own
	if _, err := metrics.NewGlobal(cfg, s); err != nil {
		panic(err) // only an invalid filter fails, and no filter is set
	}
	return s
})

// Series is one metric with its labels.
type Series struct {
	name   string
	labels []Label
	kind   kind
	sink   *Sink

	mu struct {
		sync.Mutex
		value      float64 // of a gauge
		count      uint64  // count and sum are totals since the start
		sum        float64
		epoch      int64 // number of the interval that the field now aggregates
		now, prior aggregate
		measured   time.Time // of the last Add
		buckets    *buckets  // since the start; nil without a histogram
	}
}

// An aggregate summarizes a series over one interval.
type aggregate struct {
	count                int
	sum, sumSq, min, max float64
	last                 time.Time
	// kept is a uniform sample of the measurements, if the sink follows Consul. Only the holder of the lock may read it.
	kept []float64
}

// Add adds a measurement to a sample, or to a counter.
func (s *Series) Add(v float64) {
	if t := s.sink.tap.Load(); t != nil && s.kind == sample {
		t.offer(s, v)
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rotateLocked(now)
	s.mu.count++
	s.mu.sum += v
	if s.mu.buckets != nil {
		s.mu.buckets.add(v)
	}
	a := &s.mu.now
	if a.count == 0 {
		a.min, a.max = v, v
	}
	a.count++
	if s.kind == sample && s.sink.FollowsConsul() {
		a.keep(v)
	}
	a.sum += v
	a.sumSq += v * v
	a.min, a.max = min(a.min, v), max(a.max, v)
	a.last = now
	s.mu.measured = now
}

// Set sets a gauge.
func (s *Series) Set(v float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.value = v
}

// rotateLocked starts a new interval if the current one has ended.
func (s *Series) rotateLocked(now time.Time) {
	epoch := now.UnixNano() / int64(Interval)
	switch epoch {
	case s.mu.epoch:
		return
	case s.mu.epoch + 1:
		s.mu.prior = s.mu.now
	default:
		s.mu.prior = aggregate{}
	}
	s.mu.epoch, s.mu.now = epoch, aggregate{}
}

// finished returns the last finished interval or, if that has no measurements, the current one.
func (s *Series) finished(now time.Time) aggregate {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.finishedLocked(now)
}

func (s *Series) finishedLocked(now time.Time) aggregate {
	s.rotateLocked(now)
	if s.mu.prior.count == 0 {
		return s.mu.now
	}
	return s.mu.prior
}

func (a *aggregate) mean() float64 {
	if a.count == 0 {
		return 0
	}
	return a.sum / float64(a.count)
}

func (a *aggregate) stddev() float64 {
	n := float64(a.count)
	if n < 2 {
		return 0
	}
	return math.Sqrt(max(n*a.sumSq-a.sum*a.sum, 0) / (n * (n - 1)))
}

// Gauge returns a gauge, creating it on first use.
func (s *Sink) Gauge(name string, labels ...Label) *Series { return s.named(gauge, name, labels) }

// Counter returns a counter, creating it on first use.
func (s *Sink) Counter(name string, labels ...Label) *Series { return s.named(counter, name, labels) }

// Sample returns a sample, creating it on first use.
func (s *Sink) Sample(name string, labels ...Label) *Series { return s.named(sample, name, labels) }

func (s *Sink) named(k kind, name string, labels []Label) *Series {
	return s.find(k, []string{name}, labels)
}

// find looks a series up by the parts of its name.
func (s *Sink) find(k kind, key []string, labels []Label) *Series {
	var room [160]byte
	id := append(room[:0], byte('0'+k))
	for i, part := range key {
		if i > 0 {
			id = append(id, '.')
		}
		id = append(id, part...)
	}
	end := len(id)
	for _, l := range labels {
		id = append(append(append(append(id, ';'), l.Name...), '='), l.Value...)
	}
	s.mu.RLock()
	found := s.series[string(id)] // the compiler does not copy id for this
	s.mu.RUnlock()
	if found != nil {
		return found
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if found = s.series[string(id)]; found == nil {
		found = &Series{name: string(id[1:end]), labels: append([]Label(nil), labels...), kind: k, sink: s}
		found.mu.buckets = newBuckets(found.name)
		found.mu.measured = time.Now()
		s.series[string(id)] = found
		s.ordered = nil
		if found.peer() != "" {
			s.dropFormerPeersLocked()
		}
	}
	return found
}

// SetGauge implements metrics.MetricSink.
func (s *Sink) SetGauge(key []string, val float32) { s.find(gauge, key, nil).Set(float64(val)) }

// SetGaugeWithLabels implements metrics.MetricSink.
func (s *Sink) SetGaugeWithLabels(key []string, val float32, labels []Label) {
	s.find(gauge, key, labels).Set(float64(val))
}

// SetPrecisionGauge implements metrics.PrecisionGaugeMetricSink.
func (s *Sink) SetPrecisionGauge(key []string, val float64) { s.find(gauge, key, nil).Set(val) }

// SetPrecisionGaugeWithLabels implements metrics.PrecisionGaugeMetricSink.
func (s *Sink) SetPrecisionGaugeWithLabels(key []string, val float64, labels []Label) {
	s.find(gauge, key, labels).Set(val)
}

// EmitKey implements metrics.MetricSink; raft does not use it.
func (s *Sink) EmitKey(key []string, val float32) { s.find(sample, key, nil).Add(float64(val)) }

// IncrCounter implements metrics.MetricSink.
func (s *Sink) IncrCounter(key []string, val float32) { s.IncrCounterWithLabels(key, val, nil) }

// IncrCounterWithLabels implements metrics.MetricSink.
func (s *Sink) IncrCounterWithLabels(key []string, val float32, labels []Label) {
	if namedByClient(key) {
		return
	}
	s.find(counter, key, labels).Add(float64(val))
}

// AddSample implements metrics.MetricSink.
func (s *Sink) AddSample(key []string, val float32) { s.find(sample, key, nil).Add(float64(val)) }

// AddSampleWithLabels implements metrics.MetricSink.
func (s *Sink) AddSampleWithLabels(key []string, val float32, labels []Label) {
	s.find(sample, key, labels).Add(float64(val))
}

// SetBool sets a gauge to 1 or 0.
func (s *Series) SetBool(b bool) {
	if b {
		s.Set(1)
	} else {
		s.Set(0)
	}
}

// AddDuration adds a sample in milliseconds.
func (s *Series) AddDuration(d time.Duration) { s.Add(float64(d) / float64(time.Millisecond)) }

// histogramSuffix selects the samples that also have a histogram: those whose name, plus this suffix, is in the
// catalogue. Such samples are in milliseconds. The histogram is a metric of its own, in seconds, so the sample keeps
// its name, type and unit.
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

// histogram returns the histogram of a series that has buckets.
func (s *Series) histogram(desc *prometheus.Desc) prometheus.Metric {
	s.mu.Lock()
	defer s.mu.Unlock()
	cumulative, total := make(map[float64]uint64, len(bounds)), uint64(0)
	for i, n := range s.mu.buckets {
		total += n
		cumulative[bounds[i]/1000] = total
	}
	return prometheus.MustNewConstHistogram(desc, s.mu.count, s.mu.sum/1000, cumulative)
}
