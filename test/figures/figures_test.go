// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"encoding/xml"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

const repository = "../.."

// TestPagesMatchData fails if a generated figure is edited, or if a record changes and the pages do not.
func TestPagesMatchData(t *testing.T) {
	files, err := renderPages(repository, repository)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(repository, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(got), want); diff != "" {
			t.Errorf("%s differs from %s: run go run ./test/figures -render (-page +data)\n%s", name, dataDir, diff)
		}
	}
}

func TestCommittedRunsAreAcceptable(t *testing.T) {
	for _, p := range parts() {
		rec, err := loadRecord(repository, p.name)
		if err != nil || rec.Smoke {
			t.Errorf("%s: error %v, from smoke mode: %t", p.name, err, rec.Smoke)
		}
		for _, st := range p.steps {
			if n := len(rec.Steps[st.name]); !st.isCheck && !st.isSingle && st.runs < minRuns || n > 0 && n < st.runs {
				t.Errorf("%s, %s: %d of %d runs, and a median needs %d", p.name, st.name, n, st.runs, minRuns)
			}
			for _, r := range rec.Steps[st.name] {
				if why := rejection(r, st.needsSpareCPU); why != "" {
					t.Errorf("%s, %s: %s", p.name, st.name, why)
				}
			}
		}
	}
}

func of(values ...float64) series { return series{values: values} }

func TestCell(t *testing.T) {
	for _, tc := range []struct {
		series series
		unit   unit
		want   string
	}{
		{of(), millis, "–"},
		{of(9, 1, 2), millis, "2 ms (1–9)"},
		{of(1, 2, 4, 9), plain, "3 (1–9)"},
		{of(0, 0, 0), plain, "0"},
		{of(0, 1, 0), plain, "0 (0–1)"},
		{of(900, 1384, 2000), millis, "1.38 s (0.9–2)"},
		{of(0.0412), millis, "41.2 µs"},
		{of(999.9, 12345, 1234567), plain, "12,300 (1,000–1,230,000)"},
		{series{[]float64{5}, true}, millis, "5 ms, with errors"},
		{of(1, 4, 9).over(of(1, 1, 3)), times, "3× (1–4)"}, // the ratio of the medians would be 4
		{of(1, 2).over(of(1, 0)), times, "–"},
		{of(1, 2).over(of()), times, "–"},
		{seriesOf([]run{{Values: map[string]float64{"x/peer": 1}}, {}}, "x", peer), plain, "–"},
	} {
		if got := tc.series.cell(tc.unit); got != tc.want {
			t.Errorf("%v: got %q, want %q", tc.series, got, tc.want)
		}
	}
}

func TestBetter(t *testing.T) {
	for _, tc := range []struct {
		ratios       series
		moreIsBetter bool
		want         string
	}{
		{of(2, 3, 4), true, "Holdfast"},
		{of(2, 3, 4), false, "peer"},
		{of(0.2, 0.3, 0.4), false, "Holdfast"},
		{of(0.2, 0.3, 0.4), true, "peer"},
		{of(0.94, 0.95, 0.96), false, neither},
		{of(0.9, 2, 3), true, neither},
		{of(), true, "–"},
		{of(185, 236, 237).overUnpaired(of(232, 240, 343)), false, neither},
		{of(185, 200, 237).overUnpaired(of(232, 300, 343)), false, neither},
		{of(161, 190, 261).overUnpaired(of(797, 534, 328)), false, "Holdfast"},
		{of(1, 2, 3).overUnpaired(of()), false, "–"},
	} {
		if got := better(tc.ratios, tc.moreIsBetter, "peer"); got != tc.want {
			t.Errorf("%v, more is better: %t: got %q, want %q", tc.ratios, tc.moreIsBetter, got, tc.want)
		}
	}
}

func TestRejection(t *testing.T) {
	type values = map[string]float64
	for name, tc := range map[string]struct {
		run                     run
		needsSpareCPU, rejected bool
	}{
		"spare CPU":                {run{Busy: 0.79}, true, false},
		"saturated":                {run{Busy: 0.8}, true, true},
		"meant to be saturated":    {run{Busy: 1}, false, false},
		"at the floor":             {run{Values: values{"a/holdfast": 26, "a/floor": 26}}, false, false},
		"below the floor":          {run{Values: values{"a/holdfast": 25, "a/floor": 26}}, false, true},
		"the peer beats the limit": {run{Values: values{"a/holdfast": 300, "a/peer": 309, "a/ceiling": 308}}, false, true},
		"another figure's limit":   {run{Values: values{"a/b/holdfast": 1, "a/floor": 26}}, false, false},
		"errors are a result":      {run{Values: values{"a/holdfast": 1}, Errors: map[string]string{"a/holdfast": "timeout"}}, true, false},
	} {
		if why := rejection(tc.run, tc.needsSpareCPU); (why != "") != tc.rejected {
			t.Errorf("%s: got %q, want a rejection: %t", name, why, tc.rejected)
		}
	}
}

func TestCollect(t *testing.T) {
	good, bad := run{Busy: 0.1}, run{Busy: 1}
	for name, tc := range map[string]struct {
		batches [][]run
		asked   []int
		err     error
	}{
		"all at once":         {[][]run{{good, good, good}}, []int{3}, nil},
		"one at a time":       {[][]run{{good}, {good}, {good}}, []int{3, 2, 1}, nil},
		"two are repeated":    {[][]run{{good, good, bad}, {bad}, {good}}, []int{3, 1, 1}, nil},
		"three are too many":  {[][]run{{good, good, bad}, {bad}, {bad}}, []int{3, 1, 1}, errRejected},
		"most are rejected":   {[][]run{{bad, good, bad}}, []int{3}, errRejected},
		"a benchmark is mute": {[][]run{{}}, []int{3}, errNoResult},
	} {
		var asked []int
		accepted, _, err := collect(3, func(missing int) ([]run, error) {
			asked = append(asked, missing)
			return tc.batches[len(asked)-1], nil
		}, func(r run) string { return rejection(r, true) })
		if !errors.Is(err, tc.err) || !cmp.Equal(asked, tc.asked) || err == nil && !cmp.Equal(accepted, []run{good, good, good}) {
			t.Errorf("%s: asked for %v, and got %v, %v", name, asked, accepted, err)
		}
	}
}

// TestFromOutputToPage follows a row from the benchmark's output through its record to the pages.
func TestFromOutputToPage(t *testing.T) {
	runs, err := quantity{}.parse([]byte(`{"rows": [{"unit": "round trips", "topology": {"a_b_ns": 26000000, "a_c_ns": 62000000},
		"holdfast": {"runs": [{"value": 1.1, "cpu_busy": 0.2}, {"value": 1.2}, {"value": 1.15}]},
		"peer": {"runs": [{"value": 1.1, "cpu_busy": 0.4}, {"value": 1.25}, {"value": 1.2}]}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	rec := record{origin: origin{Commit: "abc", Etcd: "etcd 3.7", Machine: machine{Cores: 2}}, Steps: map[string][]run{"latency": runs}}
	if err := rec.save(dir, "regions"); err != nil {
		t.Fatal(err)
	}
	if loaded, err := loadRecord(dir, "regions"); err != nil || !cmp.Equal(loaded, rec, cmp.AllowUnexported(record{}), cmpopts.EquateEmpty()) {
		t.Errorf("saved %+v, and loaded %+v, %v", rec, loaded, err)
	}
	files, err := renderPages(repository, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ page, want string }{
		{performancePage, "| 29.9 ms (28.6–31.2) | 31.2 ms (28.6–32.5) | 0.96× (0.958–1) | 26 ms | 40 % | 3 |\n"},
		{performancePage, "Commit `abc`"},
		{performancePage, "`make figures PARTS=regions` adds them"},
		{benchmarksPage, "Nothing has been measured."}, // regions is on the other page
		{benchmarksPage, "`make figures PARTS=zones` measures them"},
		{readmePage, "29.9 ms, which is about equal to 31.2 ms for etcd 3.7 ([method](docs/reference/performance.md#across-regions))"},
	} {
		if !strings.Contains(files[tc.page], tc.want) {
			t.Errorf("%s lacks %q", tc.page, tc.want)
		}
	}
	if _, err := splice("<!-- generated: a -->\n", map[string]string{"a": "text"}); err == nil {
		t.Error("no error for a section without its end")
	}
}

func TestLoopbackLimitIsTheMinimalProgram(t *testing.T) {
	runs, err := parseLoopback([]byte(`{"raw": [{"zeroed": {"p50_ns": 100000}}], "cells": [
		{"round": 1, "system": "holdfast", "operation": "put", "clients": 1, "p50_ns": 800000},
		{"round": 1, "system": "etcd", "operation": "put", "clients": 1, "p50_ns": 1600000},
		{"round": 1, "system": "minimal", "operation": "put", "clients": 1, "p50_ns": 400000},
		{"round": 1, "system": "minimal", "operation": "put", "clients": 64, "ops_per_second": 50000}]}`))
	if err != nil {
		t.Fatal(err)
	}
	page := renderLoopback(record{Steps: map[string][]run{allCells: runs}})
	for _, want := range []string{"one client | 0.8 ms | 1.6 ms | 0.5× | 0.4 ms |", "64 clients | – | – | – | 50,000 |"} {
		if !strings.Contains(page, want) {
			t.Errorf("want %q in\n%s", want, page)
		}
	}
}

func TestCostsNameTheirPeers(t *testing.T) {
	const output = `{"versions": {"consul": "Consul v1.21.4"}, "workloads": [
		{"name": "keywatch/restart", "rows": [{"name": "elections", "holdfast": {"runs": [1]}}]},
		{"name": "keywatch/change", "rows": [{"name": "server CPU while they wait", "holdfast": {"runs": [100]}}]},
		{"name": "idle/cluster", "rows": [{"name": "servers: CPU", "holdfast": {"runs": [20]}, "consul": {"runs": [25]}}]}]}`
	var rec record
	for _, st := range costs.steps() {
		runs, err := st.parse([]byte(output))
		if err != nil {
			t.Errorf("%s: %v", st.name, err)
		}
		if !strings.Contains(st.args, "-systems") {
			t.Errorf("%s: the benchmark needs -systems, and gets %q", st.name, st.args)
		}
		rec.add(st.name, runs, nil)
	}
	page := costs.render(rec)
	for _, want := range []string{"elections | 1 | – | – | 1 |", "| 100 ms | – | – | 1 |", "| 20 ms | Consul 1.21.4: 25 ms | 0.8× | 1 |"} {
		if !strings.Contains(page, want) {
			t.Errorf("want %q in\n%s", want, page)
		}
	}
}

func TestEveryPartRunsByDefault(t *testing.T) {
	selected, err := selectParts("")
	if err != nil || len(selected) != len(parts()) {
		t.Errorf("%d of %d parts are selected: %v", len(selected), len(parts()), err)
	}
}

func TestRejectedStepIsExplained(t *testing.T) {
	dir := t.TempDir()
	for name, step := range map[string]string{"zones": "zone-latency", "stall": "cluster", "discovery": allWorkloads} {
		rec := record{origin: origin{Commit: "abc"}}
		rec.add(step, nil, []string{"the CPUs were busy", "the same"})
		if err := rec.save(dir, name); err != nil {
			t.Fatal(err)
		}
		if loaded, err := loadRecord(dir, name); err != nil || !loaded.has(step) {
			t.Errorf("%s would be measured again: %+v, %v", step, loaded, err)
		}
	}
	chart := filepath.Join(dir, chartFile)
	if err := errors.Join(replaceFile(chart, []byte("of another build")), writePages(repository, dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(chart); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the picture remains without its runs: %v", err)
	}
	files, err := renderPages(repository, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ page, want string }{
		{performancePage, "Commit `abc`"},
		{performancePage, "`cluster` is left out, because 2 of its runs were [rejected](../../contributing/benchmarks.md#"},
		{benchmarksPage, "`zone-latency` is left out, because 2 of its runs were [rejected](../contributing/benchmarks.md#"},
		{benchmarksPage, "the CPUs were busy."},
	} {
		if !strings.Contains(files[tc.page], tc.want) {
			t.Errorf("%s lacks %q", tc.page, tc.want)
		}
	}
	for name, text := range files {
		if strings.Contains(text, filepath.Base(chartFile)) {
			t.Errorf("%s links to the missing picture", name)
		}
	}
}

// against returns runs in which Holdfast has the values, and its peer has 100.
func against(figure string, values ...float64) []run {
	runs := make([]run, len(values))
	for i, v := range values {
		runs[i].set(figure, holdfast, v, "")
		runs[i].set(figure, peer, 100, "")
	}
	return runs
}

func TestHeadlines(t *testing.T) {
	tie, apart := against(result, 95, 96, 97), against(result, 50, 60, 101)
	for name, tc := range map[string]struct {
		latency, rate []run
		figures       int
		tie           string
	}{
		"both are ties":              {tie, tie, 2, "a write takes 96 ms"},
		"only the rate is a tie":     {apart, tie, 2, "8 clients complete 96 writes per second"},
		"only the rate is measured":  {nil, tie, 2, "8 clients complete 96 writes per second"},
		"one close run is not a tie": {apart, apart, 2, ""},
		"neither is measured":        {nil, nil, 1, ""},
	} {
		text := renderHeadlines(map[string]record{
			"stall":   {Steps: map[string][]run{"cluster": against("slowest", 1, 2, 3)}},
			"regions": {Steps: map[string][]run{"latency": tc.latency, "few-clients": tc.rate}},
		})
		before, _, tied := strings.Cut(text, ", which is about equal")
		if strings.Count(text, "\n- ") != tc.figures || tied != (tc.tie != "") || !strings.HasSuffix(before, tc.tie) {
			t.Errorf("%s: want %d figures and the tie %q, got\n%s", name, tc.figures, tc.tie, text)
		}
	}
}

func TestErrorsReachTheCell(t *testing.T) {
	const discovery = `{"workloads": [{"name": "watch/large", "problems": {"holdfast": {"elections": 1}},
		"rows": [{"name": "time to the last watcher", "holdfast": {"runs": [5]}, "consul": {"runs": [7]}}]}]}`
	runs, err := discoveryRows.parse([]byte(discovery))
	if got, want := compare("", runs, lastWatcher.name(), millis)[1:3], []string{"5 ms, with errors", "7 ms"}; err != nil || !cmp.Equal(got, want) {
		t.Errorf("discovery: got %q, %v; want %q", got, err, want)
	}
	if _, err := discoveryRows.parse([]byte(strings.Replace(discovery, "[7]", "[]", 1))); !errors.Is(err, errNoResult) {
		t.Errorf("discovery without Consul: got %v, want %v", err, errNoResult)
	}

	const rest = `"nodes": [{}], "stalls": [{}], "timeline": [{}, {}]`
	runs, err = parseStall([]byte(`{"outcomes": [{"system": "holdfast", "during": {"worst_ns": 5000000, "errors": 1}, ` + rest + `},
		{"system": "disabled", ` + rest + `}, {"system": "etcd", "during": {"worst_ns": 7000000}, ` + rest + `}]}`))
	if got, want := compare("", runs, "slowest", millis)[1:3], []string{"5 ms, with errors", "7 ms"}; err != nil || !cmp.Equal(got, want) {
		t.Errorf("stall: got %q, %v; want %q", got, err, want)
	}
}

func TestChartShowsTheMedianRun(t *testing.T) {
	var runs []run
	for _, slowest := range []float64{10000, 100, 1000} {
		r := run{Timelines: map[string]timeline{holdfast: {Step: 250, Slowest: []float64{10, 0, slowest, 0}, Failed: []int{2}}}}
		r.set("slowest", holdfast, slowest, "")
		runs = append(runs, r)
	}
	svg := stallChart(record{Steps: map[string][]run{"leader": runs, "cluster": runs}})
	if err := xml.Unmarshal([]byte(svg), new(struct{})); err != nil {
		t.Error(err)
	}
	// The path has a point for 10 ms at one fifth of the plot's height, a gap, a point for 1 s at three fifths, and a cross.
	if want := `d="M56.0 194.0M241.0 114.0M238.0 111.0l6 6`; !strings.Contains(svg, want) {
		t.Errorf("want %s in\n%s", want, svg)
	}
}
