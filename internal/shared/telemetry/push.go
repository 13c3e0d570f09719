// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	metrics "github.com/hashicorp/go-metrics"
)

// Receivers are the servers that metrics are pushed to, as host:port. Each may be empty.
type Receivers struct {
	StatsD    string // over UDP
	Statsite  string // over TCP
	DogStatsD DogStatsD
}

const (
	// pushEvery is the interval at which gauges, and the increases of counters, are sent.
	pushEvery = time.Second
	// tapDepth is the number of measurements that can wait to be formatted.
	tapDepth = 4096
	// complainEvery limits the log lines about one receiver.
	complainEvery = 10 * time.Minute
)

// A tap passes measurements to Push. It is never closed.
type tap chan measurement

type measurement struct {
	series *Series
	value  float64
}

// offer drops the measurement if Push is behind.
func (t tap) offer(s *Series, v float64) {
	select {
	case t <- measurement{s, v}:
	default:
	}
}

// Push sends the metrics to the receivers under Consul's names, until ctx is done. Code that measures never waits for it: what a
// receiver does not take in time is dropped. Only one call may run at a time.
func (s *Sink) Push(ctx context.Context, to Receivers, names Names, log hclog.Logger) {
	var out metrics.FanoutSink
	if to.StatsD != "" {
		out = append(out, startLineSink(ctx, "udp", to.StatsD, statsdLine, log))
	}
	if to.Statsite != "" {
		out = append(out, startLineSink(ctx, "tcp", to.Statsite, statsdLine, log))
	}
	if to.DogStatsD.Address != "" {
		network, address := to.DogStatsD.endpoint()
		out = append(out, startLineSink(ctx, network, address, to.DogStatsD.dialect(&names), log))
	}
	if len(out) > 0 {
		defer out.Shutdown()
		s.pushTo(ctx, out, names)
	}
}

func (s *Sink) pushTo(ctx context.Context, out metrics.FanoutSink, names Names) {
	p := pusher{out: out, names: names, prefix: []string{cmp.Or(names.Prefix, consulPrefix)}}
	p.gaugePrefix = p.prefix
	if host, err := os.Hostname(); err == nil && !names.OmitHostname { // otherwise the nodes overwrite each other's gauges
		p.gaugePrefix = []string{p.prefix[0], host}
	}
	p.sums = s.counterSums() // a node that restarts within its process must not count anything twice

	samples := make(tap, tapDepth)
	s.tap.Store(&samples)
	defer s.tap.CompareAndSwap(&samples, nil)
	tick := time.NewTicker(pushEvery)
	defer tick.Stop()
	for {
		select {
		case m := <-samples:
			if key, ok := p.key(p.prefix, m.series); ok {
				out.AddSampleWithLabels(key, float32(m.value), m.series.labels)
			}
		case <-tick.C:
			p.sendGauges(s)
			p.sendCounters(s.counterSums())
		case <-ctx.Done():
			return
		}
	}
}

func (s *Sink) counterSums() map[*Series]float64 {
	sums := map[*Series]float64{}
	for _, m := range s.all() {
		if m.kind == counter {
			m.mu.Lock()
			sums[m] = m.mu.sum
			m.mu.Unlock()
		}
	}
	return sums
}

type pusher struct {
	out                 metrics.FanoutSink
	names               Names
	prefix, gaugePrefix []string
	sums                map[*Series]float64 // of the counters, when they were last sent
}

// key returns the name of a series, and whether the filter includes it.
func (p *pusher) key(prefix []string, m *Series) ([]string, bool) {
	_, included := p.names.of(m.name)
	return append(slices.Clip(prefix), m.name), included
}

func (p *pusher) sendGauges(s *Sink) {
	for _, m := range append(s.all(), s.computedToPush(&p.names)...) {
		if key, ok := p.key(p.gaugePrefix, m); ok && m.kind == gauge {
			m.mu.Lock()
			value := m.mu.value
			m.mu.Unlock()
			p.out.SetPrecisionGaugeWithLabels(key, value, m.labels)
		}
	}
	for _, g := range s.runtimeGauges(&p.names) {
		p.out.SetGauge([]string{g.Name}, g.Value)
	}
}

func (p *pusher) sendCounters(sums map[*Series]float64) {
	for m, sum := range sums {
		if key, ok := p.key(p.prefix, m); ok && sum != p.sums[m] {
			p.out.IncrCounterWithLabels(key, float32(sum-p.sums[m]), m.labels)
		}
	}
	p.sums = sums
}
