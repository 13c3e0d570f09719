// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
)

func TestVerdicts(t *testing.T) {
	w := workload{name: "example", targets: goals{lastWatcher: better(10), rate: better(5), cpuPerRequest: atMost(1)}}
	for _, tc := range []struct {
		name             string
		figure           figure
		holdfast, consul []float64
		ours, theirs     problems
		line             string // the row without its name and unit
	}{
		{name: "less is better", figure: lastWatcher, holdfast: []float64{9, 1, 2}, consul: []float64{20}, line: "2.00 (1.00-9.00) 20.0 3/1 10.0 >= x10 met"},
		{name: "more is better", figure: rate, holdfast: []float64{4000}, consul: []float64{1000}, line: "4000 1000 1/1 4.00 >= x5 missed"},
		{name: "default target", figure: p99, holdfast: []float64{2}, consul: []float64{1}, line: "2.00 1.00 1/1 0.500 >= x1 missed"},
		{name: "relative without Consul", figure: rate, holdfast: []float64{100}, line: "100 - 1/0 - >= x5 unknown"},
		{name: "absolute without Consul", figure: cpuPerRequest, holdfast: []float64{0.07}, line: "0.0700 - 1/0 - <= 1 met"},
		{name: "absolute without Holdfast", figure: slowestWrite, consul: []float64{5}, line: "- 5.00 0/1 - <= 100 unknown"},
		{name: "an election", figure: slowestWrite, holdfast: []float64{5}, ours: problems{Elections: 1}, line: "5.00 - 1/0 - <= 100 missed"},
		{name: "no figure after an error", figure: rate, consul: []float64{5}, ours: problems{Errors: 1}, line: "- 5.00 0/1 - >= x5 missed"},
		{name: "an error of Consul", figure: p99, holdfast: []float64{1}, consul: []float64{1}, theirs: problems{Errors: 1}, line: "1.00 1.00 1/1 1.00 >= x1 met"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := &report{}
			add := func(system string, values []float64, p problems) *result {
				o := outcome{problems: p}
				for _, v := range values {
					o.samples = append(o.samples, sample{tc.figure, v})
				}
				return r.add(w, system, o)
			}
			add(consulName, tc.consul, tc.theirs)
			res := add(holdfastName, tc.holdfast, tc.ours)
			text := strings.Join(strings.Fields(res.String()), " ")
			if !strings.Contains(text, tc.line) || strings.Contains(text, "!") != (tc.ours.any() || tc.theirs.any()) {
				t.Errorf("got %q, want %q and a line for any problem", text, tc.line)
			}
			if err := r.failure(); (err != nil) != tc.ours.any() || err != nil && res.Rows[0].Verdict != targets.Missed {
				t.Errorf("the report's failure is %v", err)
			}
		})
	}
}
