// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/console"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// partitionStats are the engine's own measurements of one partition.
type partitionStats struct {
	apply    *telemetry.Series // kv.apply: ms, from a client's request to its answer
	commands *telemetry.Series // kv.entry.commands: how many share a log entry
	bytes    *telemetry.Series // kv.entry.bytes
	forward  *telemetry.Series // kv.forwarded: attempts sent to another node
	retries  *telemetry.Series // kv.retries: attempts after the first
	won      *telemetry.Series // kv.elected
	writes   *console.Latency  // of all partitions, with apply
	hash     hashStats
}

func newStats(m *telemetry.Sink, partition string, writes *console.Latency) *partitionStats {
	at := telemetry.Label{Name: "partition", Value: partition}
	return &partitionStats{
		apply:    m.Sample("kv.apply", at),
		commands: m.Sample("kv.entry.commands", at),
		bytes:    m.Sample("kv.entry.bytes", at),
		forward:  m.Counter("kv.forwarded", at),
		retries:  m.Counter("kv.retries", at),
		won:      m.Counter("kv.elected", at),
		writes:   writes,
		hash:     newHashStats(m, at),
	}
}

func (s *partitionStats) applied(d time.Duration) {
	s.apply.AddDuration(d)
	s.writes.Add(d)
}
func (s *partitionStats) forwarded() { s.forward.Add(1) }
func (s *partitionStats) retried()   { s.retries.Add(1) }
func (s *partitionStats) elected()   { s.won.Add(1) }

func (s *partitionStats) entry(commands, bytes int) {
	s.commands.Add(float64(commands))
	s.bytes.Add(float64(bytes))
}
