// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import "github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"

// Metrics records a log store's metrics under a prefix.
type Metrics string

// IncrementCounter implements logstore.Metrics.
func (s Metrics) IncrementCounter(name string, delta uint64) {
	telemetry.Process().Counter(string(s) + name).Add(float64(delta))
}

// SetGauge implements logstore.Metrics.
func (s Metrics) SetGauge(name string, val uint64) {
	telemetry.Process().Gauge(string(s) + name).Set(float64(val))
}
