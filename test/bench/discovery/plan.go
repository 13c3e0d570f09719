// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

var errInterrupted = errors.New("interrupted: the report is incomplete")

// A plan runs the selected workloads on each system.
type plan struct {
	options
	report   *report
	progress io.Writer
	started  time.Time
}

// measure returns a report unless it fails before the first workload.
func measure(ctx context.Context, o options, progress io.Writer) (*report, error) {
	p := &plan{options: o, progress: progress, started: time.Now()}
	systems, err := findSystems(ctx, o, p.logf)
	if err != nil {
		return nil, err
	}
	if o.profiles != "" {
		if err := os.MkdirAll(o.profiles, 0o750); err != nil {
			return nil, fmt.Errorf("-profiles: %w", err)
		}
	}
	if err := directories.Sweep(); err != nil {
		p.logf("%v", err)
	}
	p.report = newReport(o, systems)
	fmt.Fprint(progress, p.report.heading())
	for stage := range stageCount {
		selected := slices.DeleteFunc(slices.Clone(o.workloads), func(w workload) bool { return w.stage != stage })
		for i, s := range systems {
			limited, cancel := p.share(ctx, i == len(systems)-1)
			failed := p.runStage(limited, s, selected)
			if cancel(); ctx.Err() != nil {
				return p.report, errInterrupted
			}
			if failed != nil {
				p.logf("%s: skipping the other workloads of this cluster: %v", s.Name(), failed)
				err = errors.Join(err, fmt.Errorf("the report is incomplete: %s: %w", s.Name(), failed))
			}
		}
	}
	p.logf("done")
	return p.report, err
}

// share limits the time of a system in a stage. Unless it is the last system, it leaves a third of the remaining time.
func (p *plan) share(ctx context.Context, last bool) (context.Context, context.CancelFunc) {
	if p.total == 0 {
		return context.WithCancel(ctx)
	}
	left := p.total - time.Since(p.started)
	if !last {
		left -= left / 3
	}
	return context.WithTimeout(ctx, left)
}

// runStage runs workloads until ctx is done. A workload that fails may leave any state behind, so the next one gets a new
// cluster. It returns an error only if a cluster cannot be started or removed.
func (p *plan) runStage(ctx context.Context, s system, remaining []workload) (err error) {
	for len(remaining) > 0 && err == nil && ctx.Err() == nil {
		p.logf("%s: starting a cluster", s.Name())
		b := newTestbed(s, p.options, p.logf)
		if err = b.start(ctx, remaining[0].stage.clientNodes()); err == nil {
			remaining = p.runUntilFailure(ctx, b, remaining)
		} else if ctx.Err() != nil {
			err = nil
		}
		err = errors.Join(err, b.close())
	}
	if ctx.Err() != nil {
		for _, w := range remaining {
			p.report.Skipped = append(p.report.Skipped, s.Name()+" "+w.name)
		}
	}
	return err
}

// runUntilFailure returns the workloads that have no result yet.
func (p *plan) runUntilFailure(ctx context.Context, b *testbed, all []workload) []workload {
	name := b.system.Name()
	for i, w := range all {
		p.logf("%s: %s", name, w.name)
		t := &trial{testbed: b, workload: w}
		err := w.measure(ctx, t)
		if err == nil {
			_, _, err = b.roles(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return all[i:]
		case errors.Is(err, errUnsupported):
			p.logf("%s: %v", name, err)
			continue
		}
		t.fail(err)
		fmt.Fprint(p.progress, p.report.add(w, name, t.outcome()))
		if err != nil {
			p.logf("%s: %s failed: %v", name, w.name, errors.Join(err, b.exited()))
			return all[i+1:]
		}
	}
	return nil
}

func (p *plan) logf(format string, args ...any) {
	elapsed := int(time.Since(p.started).Seconds())
	fmt.Fprintf(p.progress, "[%d:%02d] %s\n", elapsed/60, elapsed%60, fmt.Sprintf(format, args...))
}
