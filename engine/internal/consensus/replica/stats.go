// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import "github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"

// stats are the metrics of one replica.
type stats struct {
	apply     *telemetry.Series // kv.apply: ms from a client's request to its response
	commands  *telemetry.Series // kv.entry.commands: how many share a log entry
	bytes     *telemetry.Series // kv.entry.bytes
	forward   *telemetry.Series // kv.forwarded: attempts sent to another node
	retries   *telemetry.Series // kv.retries: attempts after the first
	elections *telemetry.Series // kv.elected
}

func newStats(m *telemetry.Sink, partition string) *stats {
	at := telemetry.Label{Name: "partition", Value: partition}
	return &stats{
		apply:     m.Sample("kv.apply", at),
		commands:  m.Sample("kv.entry.commands", at),
		bytes:     m.Sample("kv.entry.bytes", at),
		forward:   m.Counter("kv.forwarded", at),
		retries:   m.Counter("kv.retries", at),
		elections: m.Counter("kv.elected", at),
	}
}

func (s *stats) forwarded() { s.forward.Add(1) }
func (s *stats) retried()   { s.retries.Add(1) }
func (s *stats) elected()   { s.elections.Add(1) }

func (s *stats) entry(commands, bytes int) {
	s.commands.Add(float64(commands))
	s.bytes.Add(float64(bytes))
}
