// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import "time"

// The parts fleets and deployments, from test/bench/discovery at its full size.

var keyWatchRows = discoveryTable{
	{"keywatch/change", "connections per simulated node", "1,000 client nodes with 25 key watches each: connections per node", plain, false},
	{"keywatch/change", "servers' memory for the fleet", "The same: additional memory of the servers", megabytes, false},
	{"keywatch/change", "server CPU while they wait", "The same: CPU time of the servers per second without changes", millis, false},
	{"keywatch/change", "server CPU per change", "The same: CPU time of the servers for a change", millis, false},
	{"keywatch/kill", "CPU of the surviving servers", "The same: CPU time of the servers after a follower is killed", millis, false},
}

var churnRows = discoveryTable{
	{"churn/deployment", "CPU of all nodes per change", "A deployment of 3,000 instances at 100 changes per second: CPU time of all nodes per change", millis, false},
	{"churn/other-read", "median read before the deployment", "A stale read of another service before it", millis, false},
	{"churn/other-read", "median read during it", "The same read during it", millis, false},
	{"churn/services-filter", "CPU per request", "Filtered `catalog/services` after a change among 20,000 instances: CPU time", millis, false},
	{"churn/checks-filter", "CPU per request", "The same for `health/state/any`", millis, false},
}

var quietRows = discoveryTable{
	{"token/new", "server CPU for its creation", "A new token while 1,000 are in use: CPU time of the servers", millis, false},
	{"token/new", "server CPU for the next read of all other tokens", "The next read with each of those tokens: CPU time for all", millis, false},
	{"idle/cluster", "CPU of all nodes", "Seven idle nodes without data: CPU time per second", millis, false},
	{"idle/cluster", "bytes between nodes per second", "The same: traffic per second", kilobytes, false},
}

// fleetTables are the steps of a part.
type fleetTables []struct {
	step string
	rows discoveryTable
	// freshClusters is set if a cluster yields only one result, as for its memory.
	freshClusters bool
}

var (
	fleets      = fleetTables{{"keys", keyWatchRows, true}}
	deployments = fleetTables{{"churn", churnRows, false}, {"quiet", quietRows, false}}
)

func (tables fleetTables) steps() (steps []step) {
	for _, t := range tables {
		s := step{
			name: t.step, program: discoveryProgram, runsFlag: "-runs", runs: minRuns, takes: 8 * time.Minute,
			parse: t.rows.parse, reportsFailures: true, args: t.rows.args(), smokeArgs: discoverySmoke,
		}
		if t.freshClusters {
			s.runsFlag = ""
			s.args += " -runs 1"
		}
		steps = append(steps, s)
	}
	return steps
}

func (tables fleetTables) render(rec record) string {
	var rows table
	var peerName string
	for _, t := range tables {
		runs := rec.Steps[t.step]
		if len(runs) > 0 {
			peerName = runs[0].Peer
			rows = append(rows, t.rows.compare(runs)...)
		}
	}
	return append(table{{"measurement", "Holdfast", peerName, "ratio", "better"}}, rows...).String()
}
