// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
)

// A report holds the results of all workloads that have run.
type report struct {
	Versions  map[string]string `json:"versions"` // by system
	Size      size              `json:"size"`
	CPUs      int               `json:"cpus"`
	Gzip      bool              `json:"gzip"`
	Workloads []*result         `json:"workloads"`
	// Skipped names the systems and workloads for which no time was left.
	Skipped []string `json:"skipped,omitempty"`
}

// A result is one workload on all systems.
type result struct {
	Name     string              `json:"name"`
	Title    string              `json:"title"`
	Rows     []*row              `json:"rows"`
	Problems map[string]problems `json:"problems"` // by system
}

// A row is one figure of all systems.
type row struct {
	figure
	Holdfast series `json:"holdfast,omitzero"`
	Consul   series `json:"consul,omitzero"`
	Baseline series `json:"baseline,omitzero"`
	// Ratio is above 1 if Holdfast's median is better. It is nil unless both medians are positive.
	Ratio   *float64        `json:"ratio,omitempty"`
	Target  targets.Target  `json:"target"`
	Verdict targets.Verdict `json:"verdict"`
}

// A series is the runs of one system.
type series struct {
	Median float64   `json:"median"`
	Runs   []float64 `json:"runs"`
}

func newReport(o options, systems []system) *report {
	r := &report{Versions: map[string]string{}, Size: o.size, CPUs: runtime.NumCPU(), Gzip: o.gzip}
	for _, s := range systems {
		r.Versions[s.Name()] = s.Version()
	}
	return r
}

// add adds the outcome of a workload on one system, and returns the workload's result so far.
func (r *report) add(w workload, system string, o outcome) *result {
	i := slices.IndexFunc(r.Workloads, func(res *result) bool { return res.Name == w.name })
	if i < 0 {
		i, r.Workloads = len(r.Workloads), append(r.Workloads, &result{Name: w.name, Title: w.title, Problems: map[string]problems{}})
	}
	res := r.Workloads[i]
	res.Problems[system] = o.problems
	for _, s := range o.samples {
		row := res.row(w, s.figure)
		runs := row.of(system)
		runs.Runs = append(runs.Runs, s.value)
		runs.Median = targets.Median(runs.Runs)
	}
	if i := slices.IndexFunc(res.Rows, func(row *row) bool { return row.figure == slowestWrite }); i >= 0 {
		write := res.Rows[i]
		res.Rows = append(slices.Delete(res.Rows, i, i+1), write)
	}
	for _, row := range res.Rows {
		row.judge(res.Problems[holdfastName].any())
	}
	return res
}

func (res *result) row(w workload, f figure) *row {
	if i := slices.IndexFunc(res.Rows, func(row *row) bool { return row.figure == f }); i >= 0 {
		return res.Rows[i]
	}
	res.Rows = append(res.Rows, &row{figure: f, Target: w.target(f)})
	return res.Rows[len(res.Rows)-1]
}

func (r *row) of(system string) *series {
	switch system {
	case consulName:
		return &r.Consul
	case baselineName:
		return &r.Baseline
	}
	return &r.Holdfast
}

// peer returns the runs with which Holdfast is compared.
func (r *row) peer() series {
	if r.Baseline.Runs != nil {
		return r.Baseline
	}
	return r.Consul
}

// judge sets the ratio and the verdict. failed means that Holdfast had an error or an election.
func (r *row) judge(failed bool) {
	if ours, theirs := r.Holdfast.Median, r.peer().Median; ours > 0 && theirs > 0 {
		if r.Ratio = new(theirs / ours); r.Unit.moreIsBetter() {
			r.Ratio = new(ours / theirs)
		}
	}
	if r.Verdict = r.Target.Judge(r.Holdfast.Median, r.Ratio, failed); r.Holdfast.Runs == nil && !failed {
		r.Verdict = targets.Unknown
	}
}

func (p problems) any() bool { return p.Errors+p.Elections > 0 }

// failure returns an error if Holdfast had an error or an election.
func (r *report) failure() error {
	var failed []string
	for _, res := range r.Workloads {
		if res.Problems[holdfastName].any() {
			failed = append(failed, res.Name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("errors or elections in %s: see the report", strings.Join(failed, ", "))
	}
	return nil
}

// rowFormat has fixed widths, so that a workload can be printed before the others are known.
const rowFormat = "  %-34s %-5s %-27s %-27s %-5s %7s  %-9s %s\n"

// heading returns the lines that precede the workloads.
func (r *report) heading() string {
	var b strings.Builder
	peerName := consulName
	if _, ok := r.Versions[baselineName]; ok {
		peerName = baselineName
	}
	peer, ok := r.Versions[peerName]
	if !ok {
		peer = "Consul was not measured"
	}
	if ours, ok := r.Versions[holdfastName]; ok {
		fmt.Fprintf(&b, "%s; ", ours)
	}
	fmt.Fprintf(&b, "%s; %d nodes, %d watchers; gzip: %t; %d CPUs for all nodes and the load.\n", peer, r.Size.Nodes, r.Size.Watchers, r.Gzip, r.CPUs)
	b.WriteString("Figures are medians, with the lowest and highest run. With a ratio above 1, Holdfast is better.\n")
	b.WriteString("An error or an election of Holdfast misses all targets of its workload.\n")
	b.WriteString("The client nodes of the fleet workloads are simulated for both systems: each has its own TLS connection, token and\n")
	b.WriteString("subscription (views for Holdfast, gRPC streaming for Consul). They do not gossip, and only the servers' costs count.\n")
	b.WriteString("So are those of the keywatch workloads, which use views and the relay for Holdfast, and multiplexed RPC for Consul.\n\n")
	fmt.Fprintf(&b, rowFormat, "", "unit", holdfastName, peerName, "runs", "ratio", "target", "verdict")
	return b.String()
}

func (r *report) write(w io.Writer) error {
	var b strings.Builder
	b.WriteString(r.heading())
	verdicts, totals := map[targets.Verdict]int{}, map[string]problems{}
	for _, res := range r.Workloads {
		b.WriteString(res.String())
		for _, row := range res.Rows {
			verdicts[row.Verdict]++
		}
		for system, p := range res.Problems {
			sum := totals[system]
			totals[system] = problems{Errors: sum.Errors + p.Errors, Wrong: sum.Wrong + p.Wrong, Elections: sum.Elections + p.Elections}
		}
	}
	fmt.Fprintf(&b, "\nTargets: %d met, %d missed, %d unknown.\n", verdicts[targets.Met], verdicts[targets.Missed], verdicts[targets.Unknown])
	for _, system := range []string{holdfastName, consulName, baselineName} {
		if p, ok := totals[system]; ok {
			fmt.Fprintf(&b, "%s: %s.\n", system, p)
		}
	}
	if len(r.Skipped) > 0 {
		fmt.Fprintf(&b, "No time was left for: %s.\n", strings.Join(r.Skipped, ", "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// String returns the workload's lines of the table.
func (res *result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", res.Name, res.Title)
	for _, r := range res.Rows {
		ratio := "-"
		if r.Ratio != nil {
			ratio = number(*r.Ratio)
		}
		runs := fmt.Sprintf("%d/%d", len(r.Holdfast.Runs), len(r.peer().Runs))
		fmt.Fprintf(&b, rowFormat, r.Name, r.Unit, r.Holdfast, r.peer(), runs, ratio, formatTarget(r.Target), r.Verdict)
	}
	for _, system := range []string{holdfastName, consulName, baselineName} {
		if p := res.Problems[system]; p.any() {
			fmt.Fprintf(&b, "  ! %s: %s\n", system, p)
		}
	}
	return b.String()
}

func (p problems) String() string {
	text := fmt.Sprintf("%d errors, of which %d wrong responses; %d elections", p.Errors, p.Wrong, p.Elections)
	if first, _, _ := strings.Cut(p.FirstError, "\n"); first != "" {
		text += "; first: " + first
	}
	return text
}

func (s series) String() string {
	switch len(s.Runs) {
	case 0:
		return "-"
	case 1:
		return number(s.Median)
	}
	return fmt.Sprintf("%s (%s-%s)", number(s.Median), number(slices.Min(s.Runs)), number(slices.Max(s.Runs)))
}

func formatTarget(t targets.Target) string {
	text := "<= "
	if t.AtLeast {
		text = ">= "
	}
	if t.Relative {
		text += "x"
	}
	return text + strconv.FormatFloat(t.Bound, 'f', -1, 64)
}

// number formats a value with at least three significant digits, and without an exponent.
func number(v float64) string {
	if v <= 0 {
		return "0"
	}
	return strconv.FormatFloat(v, 'f', max(0, 2-int(math.Floor(math.Log10(v)))), 64)
}
