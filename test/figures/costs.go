// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"time"
)

// The part costs, from test/bench/discovery. It measures what a fleet and an idle cluster cost.

var costRestartRows = discoveryTable{
	{"keywatch/restart", "time to the last watcher", "All servers restart with 0.25 CPUs each under 1,000 simulated nodes: time until all have a later change", millis, false},
	{"keywatch/restart", "elections", "The same: elections", plain, false},
	{"keywatch/restart", "new connections per node", "The same: connections per node", plain, false},
	{"clients/restart", "time to the last watcher", "The same restart under 30 real client nodes: time until all have a later change", millis, false},
	{"clients/restart", "elections", "The same: elections", plain, false},
	{"clients/restart", "new connections per node", "The same: all connections among servers and nodes, per node", plain, false},
	{"clients/restart", "of those, for requests and views", "The same: those that servers accept for requests and views", plain, false},
	{"clients/restart", "of those, for gossip", "The same: those that servers accept for gossip", plain, false},
}

var costFleetRows = discoveryTable{
	{"keywatch/change", "server CPU while they wait", "1,000 simulated nodes wait: CPU time of the servers per second", millis, false},
	{"keywatch/change", "server CPU per waiting node", "The same: what each node adds to that", millis, false},
	{"keywatch/change", "servers' memory for the fleet", "The same: additional memory of the servers", megabytes, false},
}

var costIdleRows = discoveryTable{
	{"idle/cluster", "servers: CPU", "Three idle servers: CPU time per second", millis, false},
	{"idle/cluster", "servers: wake-ups per second", "The same: wake-ups per second", plain, false},
}

// costTables are the steps of the part.
type costTables []struct {
	step  string
	rows  discoveryTable
	other rival
	runs  int
	takes time.Duration
}

// A cluster yields only one restart and one figure for a waiting fleet, and three clusters would triple the time.
var costs = costTables{
	{"restart", costRestartRows, noRival, 1, 80 * time.Second},
	{"fleet", costFleetRows, noRival, 1, time.Minute},
	{"idle", costIdleRows, consulRival, minRuns, 3 * time.Minute},
}

func (tables costTables) steps() (steps []step) {
	for _, t := range tables {
		steps = append(steps, step{
			name: t.step, program: discoveryProgram, runsFlag: "-runs", runs: t.runs, takes: t.takes,
			args: t.rows.argsWith(t.other), smokeArgs: discoverySmoke,
			isSingle: t.runs == 1, countsTraffic: true, reportsFailures: true,
			parse: func(output []byte) ([]run, error) { return t.rows.parseWith(t.other, output) },
		})
	}
	return steps
}

func (tables costTables) render(rec record) string {
	lines := table{{"workload", "measurement", "Holdfast", "peer", "ratio", "runs"}}
	for _, t := range tables {
		runs := rec.Steps[t.step]
		if len(runs) == 0 {
			continue
		}
		for _, row := range t.rows {
			ours, theirs := seriesOf(runs, row.name(), holdfast), seriesOf(runs, row.name(), peer)
			peerCell := theirs.cell(row.unit)
			if len(theirs.values) > 0 {
				peerCell = runs[0].Peer + ": " + peerCell
			}
			ratio := ours.overUnpaired(theirs).cell(times)
			lines = append(lines, []string{"`" + row.workload + "`", row.title, ours.cell(row.unit), peerCell, ratio, fmt.Sprint(len(runs))})
		}
	}
	return lines.String()
}
