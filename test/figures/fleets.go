// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import "time"

// The parts idle, fleets, restarts and deployments, from test/bench/discovery at its full size.

var keyWatchRows = discoveryTable{
	{"keywatch/change", "connections per simulated node", "1,000 client nodes with 25 key watches each: connections per node", plain, false},
	{"keywatch/change", "connections that a real node adds", "The same: additional connections of a real client node for those watches", plain, false},
	{"keywatch/change", "servers' memory for the fleet", "The same: additional memory of the servers", megabytes, false},
	{"keywatch/change", "server CPU while they wait", "The same: CPU time of the servers per second without changes", millis, false},
	{"keywatch/change", "server CPU per waiting node", "The same: what each node adds to that", millis, false},
	{"keywatch/change", "time to the last watcher", "One of those keys changes: time until the last watcher has it", millis, false},
	{"keywatch/change", "server CPU per change", "The same: CPU time of the servers", millis, false},
	{"keywatch/change", "bytes from servers per change", "The same: bytes that the servers send and store", kilobytes, false},
	{"keywatch/change", "slowest unrelated write", "The same: slowest unrelated write", millis, false},
	{"keywatch/kill", "time to the last watcher", "A follower is killed and a key changes: time until the last watcher has it", millis, false},
	{"keywatch/kill", "CPU of the surviving servers", "The same: CPU time of the servers", millis, false},
	{"keywatch/kill", "slowest unrelated write", "The same: slowest unrelated write", millis, false},
}

var churnRows = discoveryTable{
	{"churn/deployment", "CPU of all nodes per change", "A deployment of 3,000 instances at 100 changes per second: CPU time of all nodes per change", millis, false},
	{"churn/deployment", "server CPU per change", "The same for the servers alone", millis, false},
	{"churn/deployment", "responses to each watcher", "Responses per second to each watcher of that service", plain, true},
	{"churn/deployment", "delay of the last change", "Time until every watcher has the deployment's last change", millis, false},
	{"churn/deployment", "slowest unrelated write", "Slowest unrelated write during the deployment", millis, false},
	{"churn/other-read", "median read before the deployment", "A stale read of another service before the deployment", millis, false},
	{"churn/other-read", "median read during it", "The same read during it", millis, false},
	{"churn/services-filter", "CPU per request", "Filtered `catalog/services` after a change among 20,000 instances: CPU time", millis, false},
	{"churn/checks-filter", "CPU per request", "The same for `health/state/any`", millis, false},
}

var quietRows = discoveryTable{
	{"token/new", "server CPU for its creation", "A new token while 1,000 are in use: CPU time of the servers", millis, false},
	{"token/new", "server CPU for the next read of all other tokens", "The next read with each of those tokens: CPU time for all", millis, false},
}

var idleRows = discoveryTable{
	{"idle/cluster", "servers: CPU", "Three idle servers without data: CPU time per second", millis, false},
	{"idle/cluster", "servers: wake-ups per second", "The same: wake-ups per second", plain, false},
	{"idle/cluster", "servers: bytes per second", "The same: traffic per second", kilobytes, false},
	{"idle/cluster", "client node: CPU", "An idle client node: CPU time per second", millis, false},
	{"idle/cluster", "client node: bytes per second", "The same: additional traffic per second", kilobytes, false},
}

// serverQuota is a condition of its workload, so no system is better at it.
const serverQuota = "CPU quota of a server"

var restartRows = discoveryTable{
	{"keywatch/restart", serverQuota, "All servers restart under that fleet: CPU quota of each per second", millis, false},
	{"keywatch/restart", "time to the first write", "The same: time until the first write", millis, false},
	{"keywatch/restart", "time to the last watcher", "The same: time until every node has a later change", millis, false},
	{"keywatch/restart", "elections", "The same: elections", plain, false},
	{"keywatch/restart", "new connections per node", "The same: new connections per node", plain, false},
}

// fleetTables are the steps of a part.
type fleetTables []struct {
	step  string
	rows  discoveryTable
	takes time.Duration
	// freshClusters is set if a cluster yields only one result, as for its memory.
	freshClusters bool
	countsTraffic bool // see step
}

var (
	fleets      = fleetTables{{step: "keys", rows: keyWatchRows, takes: 18 * time.Minute, freshClusters: true}}
	idle        = fleetTables{{step: "idle", rows: idleRows, takes: 3 * time.Minute, countsTraffic: true}}
	restarts    = fleetTables{{step: "restart", rows: restartRows, takes: 18 * time.Minute, freshClusters: true, countsTraffic: true}}
	deployments = fleetTables{
		{step: "churn", rows: churnRows, takes: 5 * time.Minute},
		{step: "quiet", rows: quietRows, takes: time.Minute},
	}
)

func (tables fleetTables) steps() (steps []step) {
	for _, t := range tables {
		s := step{
			name: t.step, program: discoveryProgram, runsFlag: "-runs", runs: minRuns, takes: t.takes,
			parse: t.rows.parse, reportsFailures: true, args: t.rows.args(), smokeArgs: discoverySmoke, countsTraffic: t.countsTraffic,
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
