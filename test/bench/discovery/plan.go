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
	for _, stage := range []stage{discoveryStage, keyStage} {
		selected := slices.DeleteFunc(slices.Clone(o.workloads), func(w workload) bool { return w.stage != stage })
		if len(selected) == 0 {
			continue
		}
		for _, s := range systems {
			failed := p.runStage(ctx, s, stage, selected)
			if ctx.Err() != nil {
				return p.report, errInterrupted
			}
			if failed != nil {
				p.logf("%s: skipping the other workloads of this cluster: %v", s.name(), failed)
				err = errors.Join(err, fmt.Errorf("the report is incomplete: %s: %w", s.name(), failed))
			}
		}
	}
	p.logf("done")
	return p.report, err
}

// runStage runs workloads on one new cluster. It continues after a workload fails, unless a node has exited or the
// cluster has no leader.
func (p *plan) runStage(ctx context.Context, s system, stage stage, selected []workload) (err error) {
	p.logf("%s: starting a cluster", s.name())
	b := newTestbed(s, p.options, p.logf)
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.start(ctx, stage.clientNodes()); err != nil {
		return err
	}
	for _, w := range selected {
		p.logf("%s: %s", s.name(), w.name)
		t := &trial{testbed: b, workload: w}
		if err := w.measure(ctx, t); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			t.fail(err)
		}
		fmt.Fprint(p.progress, p.report.add(w, s.name(), t.outcome()))
		if _, _, err := b.roles(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) logf(format string, args ...any) {
	elapsed := int(time.Since(p.started).Seconds())
	fmt.Fprintf(p.progress, "[%d:%02d] %s\n", elapsed/60, elapsed%60, fmt.Sprintf(format, args...))
}
