// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package targets

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
)

// Plan is what to measure.
type Plan struct {
	Rows             []Row
	Runs             int
	Warmup, Duration time.Duration
	Soak             time.Duration // replaces Duration in the row with Row.Soak
	Environment      cluster.Environment
	Holdfast         cluster.Holdfast
	Etcd             cluster.System // optional
	Progress         func(format string, args ...any)
}

// Run measures the rows.
func (p *Plan) Run(ctx context.Context) (report Report, err error) {
	for _, row := range p.Rows {
		systems := p.systems(row)
		runs := p.Runs
		if row.Soak {
			runs = 1
		}
		var all [2][]Sample
		for run := range runs {
			samples, err := p.runOnce(ctx, row, run, systems)
			if err != nil {
				return report, fmt.Errorf("%s: %w", row.Name, err)
			}
			for i, s := range samples {
				p.Progress("%s %d/%d, %s: %s", row.Name, run+1, runs, systems[i].Name(), s.describe(row.Unit))
				all[i] = append(all[i], s)
			}
		}
		report.Results = append(report.Results, newResult(row, all[0], all[1]))
	}
	return report, nil
}

// systems returns the system that a row measures, and then its peer if it has one.
func (p *Plan) systems(row Row) []cluster.System {
	measured, disabled := p.Holdfast, p.Holdfast
	measured.NoSideDisk, disabled.NoSideDisk = row.noSideDisk, true
	measured.DefaultDeny = row.defaultDeny
	switch {
	case row.besideDisabled:
		return []cluster.System{measured, disabled}
	case p.Etcd != nil:
		return []cluster.System{measured, p.Etcd}
	}
	return []cluster.System{measured}
}

// runOnce returns one sample per system.
func (p *Plan) runOnce(ctx context.Context, row Row, run int, systems []cluster.System) (_ []Sample, err error) {
	clusters := make([]*cluster.Cluster, len(systems))
	defer func() {
		for _, c := range clusters {
			if c != nil {
				err = errors.Join(err, c.Close())
			}
		}
	}()
	options := cluster.Options{Name: fmt.Sprintf("%s-%d", row.Name, run+1), Topology: row.Topology, Storage: row.storage, AnyLeader: row.anyLeader}
	if err := forEach(systems, 0, true, func(i int) (err error) {
		clusters[i], err = cluster.New(ctx, systems[i], p.Environment, options)
		return err
	}); err != nil {
		return nil, err
	}
	if err := forEach(systems, 0, true, func(i int) error { return clusters[i].Settle(ctx) }); err != nil {
		return nil, err
	}
	if row.Soak {
		stop, err := occupyCPUs(ctx)
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	samples := make([]Sample, len(systems))
	err = forEach(systems, run, row.concurrent, func(i int) (err error) {
		if err := clusters[i].ResetBusy(); err != nil {
			return err
		}
		if samples[i], err = row.measure(ctx, p, clusters[i]); err != nil {
			return err
		}
		samples[i].Busy, err = clusters[i].Busy()
		return errors.Join(err, ctx.Err())
	})
	return samples, err
}

// forEach calls f for each system. It starts at the index first, and wraps around at the end of the list.
func forEach(systems []cluster.System, first int, concurrent bool, f func(i int) error) error {
	errs := make([]error, len(systems))
	var wg sync.WaitGroup
	for n := range systems {
		i := (first + n) % len(systems)
		wg.Go(func() {
			if err := f(i); err != nil {
				errs[i] = fmt.Errorf("%s: %w", systems[i].Name(), err)
			}
		})
		if !concurrent {
			wg.Wait()
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// occupyCPUs starts one busy process per CPU.
func occupyCPUs(ctx context.Context) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	stop = func() { cancel(); wg.Wait() }
	for range runtime.NumCPU() {
		cmd := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		if err := cmd.Start(); err != nil {
			stop()
			return nil, err
		}
		wg.Go(func() { _ = cmd.Wait() }) // it is killed
	}
	return stop, nil
}
