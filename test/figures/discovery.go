// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The part discovery, from test/bench/discovery.

// A discoveryRow is one figure of a workload. In its title, {NAME} stands for a field of the benchmark's size.
type discoveryRow struct {
	workload, figure, title string
	unit                    unit
	moreIsBetter            bool
}

var lastWatcher = discoveryRow{"watch/large", "time to the last watcher", "One change among {large_service} instances: time until the last watcher has it", millis, false}

// A discoveryTable is the rows that one step measures.
type discoveryTable []discoveryRow

var discoveryRows = discoveryTable{
	lastWatcher,
	{"watch/large", "CPU of all nodes per change", "The same: CPU time of all nodes", millis, false},
	{"fleet/change", "server CPU per change", "One change among {medium_service} instances, with a simulated client node per watcher: CPU time of the servers", millis, false},
	{"fleet/change", "time to the last watcher", "The same: time until the last node has it", millis, false},
	{"fleet/failure", "failure: time to the last node", "30 % of those nodes fail: time until the others know", millis, false},
	{"fleet/failure", "failure: server CPU", "The same: CPU time of the servers", millis, false},
	{"watch/prefix", "time to the last watcher", "One change among the keys of a watched prefix: time until the last watcher has it", millis, false},
	{"watch/prefix", "CPU of all nodes per change", "The same: CPU time of all nodes", millis, false},
	{"register", "requests", "Registrations in the catalog per second", plain, true},
	{"read/large", "CPU per request", "`health/service` with {large_service} instances: CPU time per request", millis, false},
	{"read/small", "CPU per request", "`health/service` with 5 instances: CPU time per request", millis, false},
	{"dns/client-small", "requests", "DNS queries per second at a client node, 5 instances", plain, true},
	{"dns/cache-small", "requests", "The same with `use_cache`", plain, true},
	{"session/renew-follower", "requests", "Session renewals per second at a follower", plain, true},
	{"idle/catalog", "leader: CPU", "Idle leader: CPU time per second", millis, false},
	{"idle/catalog", "leader: resident memory", "Idle leader: memory", megabytes, false},
}

func (d discoveryRow) name() string { return d.workload + ", " + d.figure }

// allWorkloads is the name of the part's only step.
const allWorkloads = "workloads"

func discoveryStep() step {
	return step{
		name: allWorkloads, program: discoveryProgram, runsFlag: "-runs", runs: minRuns, takes: 4 * time.Minute,
		parse: discoveryRows.parse, reportsFailures: true,
		args:      "-size 2000 " + discoveryRows.args(),
		smokeArgs: discoverySmoke,
	}
}

const discoverySmoke = "-size 100 -duration 100ms -limit 1s"

// A rival is what the benchmark compares Holdfast with. Its value is the name in the benchmark's report.
type rival string

const (
	noRival     rival = ""
	consulRival rival = "consul"
)

// args selects the workloads of the rows, for Holdfast and Consul.
func (rows discoveryTable) args() string { return rows.argsWith(consulRival) }

func (rows discoveryTable) argsWith(other rival) string {
	systems := map[rival]string{noRival: "-systems holdfast ", consulRival: "-systems holdfast,consul "}[other]
	var workloads []string
	for _, row := range rows {
		workloads = append(workloads, row.workload)
	}
	return systems + "-limit 1m -workloads " + strings.Join(slices.Compact(workloads), ",")
}

var discoverySizes = []string{"nodes", "watchers", "large_service", "medium_service"}

func (rows discoveryTable) parse(output []byte) ([]run, error) {
	return rows.parseWith(consulRival, output)
}

func (rows discoveryTable) parseWith(other rival, output []byte) (runs []run, err error) {
	var report struct {
		Versions  map[string]string
		Size      map[string]float64
		Workloads []struct {
			Name string
			Rows []struct {
				Name             string
				Holdfast, Consul struct{ Runs []float64 }
			}
			Problems map[string]struct{ Errors, Elections int }
		}
	}
	if err := json.Unmarshal(output, &report); err != nil {
		return nil, err
	}
	compared := other == noRival
	for _, w := range report.Workloads {
		trouble := func(system string) string {
			if p := w.Problems[system]; p.Errors+p.Elections > 0 {
				return fmt.Sprintf("%d errors and %d elections", p.Errors, p.Elections)
			}
			return ""
		}
		for _, row := range w.Rows {
			i := slices.IndexFunc(rows, func(d discoveryRow) bool { return d.workload == w.Name && d.figure == row.Name })
			if i < 0 {
				continue
			}
			theirs := row.Consul.Runs
			for n, value := range row.Holdfast.Runs {
				if n == len(runs) {
					runs = append(runs, run{Peer: strings.Replace(report.Versions[string(other)], " v", " ", 1)})
				}
				runs[n].set(rows[i].name(), holdfast, value, trouble(holdfast))
				if n < len(theirs) {
					runs[n].set(rows[i].name(), peer, theirs[n], trouble(string(other)))
					compared = true
				}
			}
		}
	}
	if !compared { // a cluster did not start
		return nil, errNoResult
	}
	for i := range runs {
		for _, name := range discoverySizes {
			runs[i].set(name, setup, report.Size[name], "")
		}
	}
	return runs, nil
}

// withSizes replaces {NAME} in a text.
func withSizes(runs []run, text string) string {
	for _, name := range discoverySizes {
		text = strings.ReplaceAll(text, "{"+name+"}", condition(runs, name, plain))
	}
	return text
}

func renderDiscovery(rec record) string {
	runs := rec.Steps[allWorkloads]
	t := table{{"measurement", "Holdfast", runs[0].Peer, "ratio", "better"}}
	t = append(t, discoveryRows.compare(runs)...)
	return withSizes(runs, fmt.Sprintf("The catalog has {nodes} nodes with five services each, and there are {watchers} watchers. Runs: %d.\n\n", len(runs))) + t.String()
}

// compare returns the rows with their cells.
func (rows discoveryTable) compare(runs []run) (t table) {
	for _, row := range rows {
		ours, theirs := seriesOf(runs, row.name(), holdfast), seriesOf(runs, row.name(), peer)
		var ratios series
		if row.figure != serverQuota {
			ratios = ours.overUnpaired(theirs)
		}
		t = append(t, []string{
			withSizes(runs, row.title), ours.cell(row.unit), theirs.cell(row.unit), ratios.cell(times),
			better(ratios, row.moreIsBetter, "**Consul**"),
		})
	}
	return t
}

// better names the system that is ahead in every run, and by more than a tenth in the median. ratios are Holdfast's
// values divided by its peer's.
func better(ratios series, moreIsBetter bool, peerName string) string {
	switch {
	case len(ratios.values) == 0:
		return "–"
	case isTie(ratios), slices.Min(ratios.values) <= 1 && slices.Max(ratios.values) >= 1:
		return neither
	case ratios.median() > 1 == moreIsBetter:
		return "Holdfast"
	}
	return peerName
}

const neither = "neither"

// isTie reports whether two systems are within a tenth of each other in the median.
func isTie(ratios series) bool {
	m := ratios.median()
	return m >= 1/1.1 && m <= 1.1
}
