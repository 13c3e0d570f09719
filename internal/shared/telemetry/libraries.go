// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import compat "github.com/hashicorp/go-metrics/compat"

// receiveFromLibraries makes s the sink of raft, serf and memberlist. They report through go-metrics/compat, which has a global
// sink and a type of labels of its own unless the binary is built with the tag hashicorpmetrics.
func receiveFromLibraries(s *Sink) {
	cfg := compat.DefaultConfig("")
	cfg.EnableHostname = false
	cfg.EnableRuntimeMetrics = false
	if _, err := compat.NewGlobal(cfg, librarySink{s}); err != nil {
		panic(err) // only an invalid filter fails, and no filter is set
	}
}

// A librarySink converts the labels of go-metrics/compat, without allocating.
type librarySink struct{ *Sink }

// libraryLabels is more labels than a metric of the libraries has.
const libraryLabels = 4

func appendLabels(to []Label, labels []compat.Label) []Label {
	for _, l := range labels {
		to = append(to, Label{Name: l.Name, Value: l.Value})
	}
	return to
}

// SetGaugeWithLabels implements compat.MetricSink.
func (s librarySink) SetGaugeWithLabels(key []string, val float32, labels []compat.Label) {
	s.Sink.SetGaugeWithLabels(key, val, appendLabels(make([]Label, 0, libraryLabels), labels))
}

// IncrCounterWithLabels implements compat.MetricSink.
func (s librarySink) IncrCounterWithLabels(key []string, val float32, labels []compat.Label) {
	s.Sink.IncrCounterWithLabels(key, val, appendLabels(make([]Label, 0, libraryLabels), labels))
}

// AddSampleWithLabels implements compat.MetricSink.
func (s librarySink) AddSampleWithLabels(key []string, val float32, labels []compat.Label) {
	s.Sink.AddSampleWithLabels(key, val, appendLabels(make([]Label, 0, libraryLabels), labels))
}
