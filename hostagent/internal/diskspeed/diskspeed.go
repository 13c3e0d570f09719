// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package diskspeed measures a node's data and side disks for the host agent, and records the result in rates.json.
//
// A side disk needs a tenth of the data disk's performance, or it throttles a log that has failed over. The agent
// measures both once, before an engine uses them, because a measurement and a running engine would slow each other
// down. The record identifies devices by attributes that are stable across reboots. A slow side disk is better than
// none, so neither a slow disk nor a failed measurement prevents the engine from starting. Both are reported in the
// status.
//
// Every call on a data or side disk has a timeout. Load and Reconcile block while the boot disk is stalled. The Meter's
// lock comes last in the order of locks, and is never held during I/O.
package diskspeed

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/rate"
)

// Limits of a measurement.
const (
	ratesTime              = 1500 * time.Millisecond // total for all disks, if all are fast
	rateBound              = 5 * time.Second         // timeout for one disk
	rateBytes              = 16 << 20
	identifyDevicesTimeout = 5 * time.Second // timeout for identifying the devices
	readLocksTimeout       = 5 * time.Second // timeout for checking the locks of the stores
)

// ratesState is the state of the disk measurements.
type ratesState struct {
	record *ratesRecord // replaced, never mutated
	// problem explains a missing record. tried prevents another attempt until the spec is sent again.
	problem *agentapi.Problem
	tried   bool
}

// A Meter measures the disks of one node and keeps the result. It is safe for concurrent use.
type Meter struct {
	dir   string
	disks *status.Bounded
	log   hclog.Logger
	mu    struct {
		sync.Mutex
		rates ratesState
	}
}

// New returns the Meter of the node directory dir. disks bounds its calls on data and side disks. New does no I/O.
func New(dir string, disks *status.Bounded, log hclog.Logger) *Meter {
	return &Meter{dir: dir, disks: disks, log: log}
}

// Load reads the measurements that a previous agent recorded, if there are any.
func (m *Meter) Load() {
	if rec, found, err := ratesFile.Load(m.dir); err != nil {
		m.log.Warn("disk performance will be measured again", "error", err) // nothing depends on the measurements
	} else if found {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.rates.record = &rec
	}
}

// Retry allows the next Reconcile to repeat a failed measurement. The caller holds the agent's turn.
func (m *Meter) Retry() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.rates.tried = false
}

// Status returns the measurements and their problems for the status. It does no I/O.
func (m *Meter) Status(spec *agentapi.Spec) (*agentapi.Rates, []agentapi.Problem) {
	m.mu.Lock()
	at := m.mu.rates
	m.mu.Unlock()
	data, side := ownDisks(spec)
	if len(data) == 0 || at.record == nil && at.problem == nil {
		return nil, nil
	}
	if at.problem != nil {
		p := *at.problem
		p.Beside = true
		return nil, []agentapi.Problem{p}
	}
	if at.record.Side.Path != side {
		return nil, nil // the spec has not converged yet
	}
	rates := at.record.rates()
	if rates.Enough || spec.WALFailover.Mode != options.SideDisk {
		return rates, nil
	}
	return rates, []agentapi.Problem{{What: "the side disk is slow", Why: rates.Verdict, At: rates.At, Beside: true,
		Next: "The engine runs regardless. Use a side disk with at least a tenth of the data disk's performance; more is not needed."}}
}

// Reconcile measures the disks, unless they have been measured already or an engine has one of the stores open. Before
// a measurement it calls starting with a description, and the caller must then start no engine until Reconcile returns.
// The caller holds the agent's turn.
func (m *Meter) Reconcile(ctx context.Context, spec *agentapi.Spec, starting func(text string)) {
	data, side := ownDisks(spec)
	m.mu.Lock()
	at := m.mu.rates
	m.mu.Unlock()
	if len(data) == 0 || at.tried || m.engineUses(data) {
		return
	}
	disks, beside, err := m.ownDevices(ctx, data, side)
	next := at.record.of(disks, beside)
	switch {
	case err != nil && at.record != nil:
		m.log.Warn("cannot identify the disks of the recorded measurements", "error", err)
		return
	case err == nil && len(disks) == 0:
		return // everything is on one device, which the status reports
	case err == nil && next == nil:
		starting("measure the disks of " + strings.Join(data, ", ") + " and " + side)
		if next, err = m.measureTwice(ctx, disks, beside); err == nil {
			r := next.rates()
			m.log.Info("disk performance", "enough", r.Enough, "verdict", r.Verdict)
		}
	}
	if err == nil && !sameRecord(next, at.record) {
		err = ratesFile.Save(m.dir, *next)
	}
	at = ratesState{record: next}
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		m.log.Warn("the disks were not measured", "error", err)
		at = ratesState{tried: true, problem: &agentapi.Problem{What: "the disks were not measured", Why: err.Error(), At: time.Now(),
			Next: "The engine runs regardless. The measurement is retried when the spec is sent while the engine is stopped."}}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.rates = at
}

// measureTwice repeats the measurement if the side disk is too slow, and uses the better result. Other load can only
// make a disk appear slower.
func (m *Meter) measureTwice(ctx context.Context, data []rated, side rated) (*ratesRecord, error) {
	rec, err := m.measure(ctx, data, side)
	if err != nil || rec.rates().Enough {
		return rec, err
	}
	again, err := m.measure(ctx, data, side)
	if err != nil {
		return nil, err
	}
	return rec.best(again), nil
}

// measure measures the disks sequentially, because they may share hardware.
func (m *Meter) measure(ctx context.Context, data []rated, side rated) (*ratesRecord, error) {
	rec := &ratesRecord{Format: nodedir.Format, At: time.Now()}
	each := ratesTime / time.Duration(3*(len(data)+1)) // see rate.Options.Time
	one := func(d rated) (measured, error) {
		ctx, cancel := context.WithTimeout(ctx, rateBound)
		defer cancel()
		got := make(chan rate.Rate, 1) // avoids a data race with a result that arrives after the timeout
		err := m.disks.Do("rates of "+d.path, rateBound, func() error {
			r, err := rate.Measure(ctx, d.path, rate.Options{Time: each, Bytes: rateBytes})
			got <- r
			return err
		})
		if err != nil {
			return measured{}, err
		}
		r := <-got
		return measured{agentapi.DiskRate{Path: d.path, IOPS: r.IOPS, BandwidthBytes: r.Bandwidth}, d.device}, nil
	}
	var err error
	if rec.Side, err = one(side); err != nil {
		return nil, err
	}
	for _, d := range data {
		got, err := one(d)
		if err != nil {
			return nil, err
		}
		rec.Data = append(rec.Data, got)
	}
	return rec, nil
}
