// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package telemetry holds the process's metrics in memory, and serves them in Consul's JSON format and in the
// Prometheus text format.
//
// hashicorp/raft records about twenty metrics per write in the global sink of go-metrics. The sinks of that package
// build strings and take a global lock each time. This sink finds a metric without allocating and locks only that
// metric, so that measuring adds no noticeable write latency.
//
// The package writes nothing to disk and starts no goroutine. A sample has a count, a sum, a sum of squares, a minimum
// and a maximum. Some latencies also have a histogram.
package telemetry
