// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baredisk"
)

// stallRuns has the medians of one system's runs of a scenario.
type stallRuns struct {
	System           string
	All              pace.Summary
	Unsent           int
	Pause            time.Duration
	Switches, Hedges uint64
	Control          baredisk.Latency

	lost    int     // the sum, so that no loss is hidden
	typical outcome // the run with the median worst write
	runs    []outcome
}

func summarizeRuns(runs []outcome) stallRuns {
	s := stallRuns{
		System: runs[0].System, runs: runs,
		All: pace.Summary{
			Acknowledged: median(runs, func(o outcome) int { return o.All.Acknowledged }),
			Errors:       median(runs, func(o outcome) int { return o.All.Errors }),
			P50:          median(runs, func(o outcome) time.Duration { return o.All.P50 }),
			P99:          median(runs, func(o outcome) time.Duration { return o.All.P99 }),
			P999:         median(runs, func(o outcome) time.Duration { return o.All.P999 }),
			Worst:        median(runs, func(o outcome) time.Duration { return o.All.Worst }),
		},
		Unsent:   median(runs, func(o outcome) int { return o.Unsent }),
		Pause:    median(runs, func(o outcome) time.Duration { return o.Pause }),
		Switches: median(runs, func(o outcome) uint64 { return o.Switches }),
		Hedges:   median(runs, func(o outcome) uint64 { return o.Hedges }),
		Control: baredisk.Latency{
			P99:   median(runs, func(o outcome) time.Duration { return o.Control.P99 }),
			Worst: median(runs, func(o outcome) time.Duration { return o.Control.Worst }),
		},
	}
	s.typical = runs[slices.IndexFunc(runs, func(o outcome) bool { return o.All.Worst == s.All.Worst })]
	for _, o := range runs {
		s.lost += o.lost()
	}
	return s
}

// spread returns a remark with the slowest write of each run, if there are several.
func (s stallRuns) spread() []string {
	if len(s.runs) == 1 {
		return nil
	}
	var worst []string
	for _, o := range s.runs {
		worst = append(worst, short(o.All.Worst))
	}
	return []string{"slowest write by run: " + strings.Join(worst, " ")}
}
