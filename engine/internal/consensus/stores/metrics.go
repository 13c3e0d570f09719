// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"cmp"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// logStats are the metrics of a store and its log.
type logStats struct {
	// In milliseconds, measured as they happen.
	write      *telemetry.Series // to the first durable copy
	primary    *telemetry.Series // one call on the primary
	side       *telemetry.Series
	failover   failoverGauges
	size, free *telemetry.Series // of the disk, in bytes
	full       *telemetry.Series
	left       *telemetry.Series // seconds until the data disk is full during a stall, or -1
	sideFull   *telemetry.Series
	states     map[api.StoreState]*telemetry.Series
}

func newLogStats(partition, store string) *logStats {
	m, at, of := telemetry.Process(), telemetry.Label{Name: "partition", Value: partition}, telemetry.Label{Name: "store", Value: store}
	gauge := func(name string) *telemetry.Series { return m.Gauge("storage.wal.failover."+name, at, of) }
	states := map[api.StoreState]*telemetry.Series{}
	for _, state := range []api.StoreState{api.StoreWorking, api.StoreSlow, api.StoreStalled, api.StoreShortOfSpace, api.StoreDamaged} {
		states[state] = m.Gauge("storage.condition", at, of, telemetry.Label{Name: "state", Value: string(state)})
	}
	return &logStats{
		states:   states,
		write:    m.Sample("storage.wal.failover.write_and_sync.latency", at, of),
		primary:  m.Sample("storage.wal.fsync.latency", at, of),
		side:     m.Sample("storage.wal.failover.side.fsync.latency", at, of),
		size:     m.Gauge("storage.disk.size", at, of),
		free:     m.Gauge("storage.disk.free", at, of),
		full:     m.Gauge("storage.disk.full", at, of),
		left:     m.Gauge("storage.disk.seconds_left", at, of),
		sideFull: gauge("side.full"),
		failover: failoverGauges{
			secondary: gauge("secondary.duration"), primary: gauge("primary.duration"),
			switches: gauge("switch.count"), hedges: gauge("hedge.count"),
			active: gauge("active"), hung: gauge("primary.hung"),
			healthy: gauge("side.healthy"), armed: gauge("side.armed"),
			journal: gauge("journal.bytes"), budget: gauge("journal.budget.bytes"),
			left: gauge("journal.seconds_left"), outlasting: gauge("outlasting"),
		},
	}
}

// Measure sets the gauges of the log and its disk from memory.
func (l *Log) Measure(c api.Condition) {
	l.stats.failover.set(new(l.Status()))
	total, free := l.Size()
	l.stats.size.Set(float64(total))
	l.stats.free.Set(float64(free))
	l.stats.left.Set(cmp.Or(time.Duration(l.space.timeLeft.Load()).Seconds(), -1))
	l.stats.sideFull.SetBool(l.SideBudget().Short)
	l.stats.full.SetBool(c.Full)
	for state, gauge := range l.stats.states {
		gauge.SetBool(state == c.State)
	}
}

// failoverGauges describe a failover log. Durations are in nanoseconds, as in CockroachDB's metrics of the same names.
type failoverGauges struct {
	secondary, primary *telemetry.Series // storage.wal.failover.{secondary,primary}.duration
	switches, hedges   *telemetry.Series // storage.wal.failover.{switch,hedge}.count
	active             *telemetry.Series // .active: 0 primary, 1 secondary
	hung               *telemetry.Series // .primary.hung: duration of the call in progress
	healthy, armed     *telemetry.Series // .side.{healthy,armed}: 1 or 0
	journal, budget    *telemetry.Series // .journal.bytes, .journal.budget.bytes
	left               *telemetry.Series // .journal.seconds_left: -1 unless the journal grows
	outlasting         *telemetry.Series // .outlasting: 1 or 0
}

// WriteAndSync implements failover.Metrics.
func (s *logStats) WriteAndSync(d time.Duration) { s.write.AddDuration(d) }

// PrimarySync implements failover.Metrics.
func (s *logStats) PrimarySync(d time.Duration) { s.primary.AddDuration(d) }

// SideSync implements failover.Metrics.
func (s *logStats) SideSync(d time.Duration) { s.side.AddDuration(d) }

func (g *failoverGauges) set(s *failover.Status) {
	g.secondary.Set(float64(s.Secondary))
	g.primary.Set(float64(s.Primary))
	g.switches.Set(float64(s.Switches))
	g.hedges.Set(float64(s.Hedges))
	g.hung.Set(float64(s.Hung))
	g.active.SetBool(s.Active == "secondary")
	healthy, armed := len(s.Sides) > 0, len(s.Sides) > 0
	for _, side := range s.Sides {
		healthy, armed = healthy && side.Healthy && !side.Late, armed && side.Armed
	}
	g.healthy.SetBool(healthy)
	g.armed.SetBool(armed)
	g.journal.Set(float64(s.Budget.Used))
	g.budget.Set(float64(s.Budget.Bytes))
	g.left.Set(cmp.Or(s.Budget.TimeLeft.Seconds(), -1))
	g.outlasting.SetBool(s.Outlasting)
}
