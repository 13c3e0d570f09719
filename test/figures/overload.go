// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The part overload, from test/overload.

// allRounds is the name of the part's only step.
const allRounds = "rounds"

func overloadStep() step {
	return step{
		name: allRounds, program: "overload", runs: 1, takes: 10 * time.Minute, isCheck: true, reportsFailures: true, parse: parseOverload,
		smokeArgs: "-loads unfinished -duration 1s",
	}
}

// parseOverload returns one run, which has the worst values among the rounds of each load.
func parseOverload(output []byte) ([]run, error) {
	rounds, err := decodeLines[struct {
		Load, Rerun string
		Failures    []string
		Idle        float64              `json:"idle_write_ms"`
		Loaded      float64              `json:"loaded_write_ms"`
		Failover    float64              `json:"failover_ms"`
		Peak        float64              `json:"peak_mib"`
		Refusal     struct{ MS float64 } `json:"slowest_refusal"`
	}](output)
	if err != nil {
		return nil, err
	}
	var r run
	for _, round := range rounds {
		old := func(figure string) float64 { return r.Values[key(round.Load, figure)] }
		r.set(round.Load, "rounds", old("rounds")+1, "")
		if len(round.Failures) > 0 {
			r.set(round.Load, "failed", old("failed")+1, "")
			r.Errors[round.Rerun] = strings.Join(round.Failures, "; ")
		}
		values := map[string]float64{"failover": round.Failover, "memory": round.Peak, "refusal": round.Refusal.MS}
		if round.Idle > 0 {
			values["slowdown"] = round.Loaded / round.Idle
		}
		for figure, value := range values {
			if value > old(figure) {
				r.set(round.Load, figure, value, "")
			}
		}
	}
	return []run{r}, nil
}

func renderOverload(rec record) string {
	runs := rec.Steps[allRounds]
	t := table{{"load", "rounds passed", "second client's median write, relative to idle", "slowest refusal", "leader replaced in", "peak memory"}}
	for _, k := range slices.Sorted(maps.Keys(runs[0].Values)) {
		load, ok := strings.CutSuffix(k, "/rounds")
		if !ok {
			continue
		}
		cell := func(figure string, u unit) string { return seriesOf(runs, load, figure).cell(u) }
		rounds := runs[0].Values[k]
		t = append(t, []string{
			"`" + load + "`", fmt.Sprintf("%.0f of %.0f", rounds-runs[0].Values[key(load, "failed")], rounds),
			cell("slowdown", times), cell("refusal", millis), cell("failover", millis), cell("memory", " MiB"),
		})
	}
	return "This is a check that passes or fails, and it ran once. Each figure is the worst among the rounds of its load.\n\n" + t.String()
}
