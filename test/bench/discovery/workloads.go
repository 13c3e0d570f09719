// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
)

// A workload is a measurement with its targets.
type workload struct {
	name, title string
	stage       stage
	measure     measurement
	// targets replace the default targets of figures. -limit does not apply to a workload that has any.
	targets   goals
	noProfile bool // it restarts nodes
}

// A measurement loads the data that it needs, records figures, and counts the errors after which it continues.
type measurement func(context.Context, *trial) error

// A stage is the workloads that share a cluster.
type stage int

const (
	catalogStage     stage = iota
	idleStage              // starts without client nodes
	hostStage              // has no catalog, so that memory depends on the client nodes alone
	restartStage           // leaves its servers with a CPU quota
	tokenStage             // has its own cluster, because hostStage would reuse the memory of its watches
	keyStage               // has its own cluster, so that memory and restarts depend on the keys alone
	churnStage             // has a catalog of another size
	idleClientsStage       // these three are for clientWorkloads
	dialStage
	clientRestartStage
	stageCount
)

func (s stage) clientNodes() int {
	if s == keyStage || s == idleStage || s >= idleClientsStage {
		return 0
	}
	return 4
}

// workloads returns all workloads in the order in which they must run. Mass failures would invalidate sessions, Consul's
// agents keep the subscriptions of the tokens for minutes, registrations grow the catalog, and the outage causes an election.
func workloads(s size) []workload {
	change := func(instances int, where string) string {
		return fmt.Sprintf("one change among %d instances, %d watchers %s", instances, s.Watchers, where)
	}
	all := slices.Concat(
		[]workload{
			{name: "idle/empty", title: "idle without data", measure: idle(leaderRole, followerRole, clientRole)},
			{
				name: "idle/catalog", title: fmt.Sprintf("idle with %d nodes", s.Nodes), measure: withCatalog(idle(leaderRole, followerRole)),
				targets: goals{leaderRole.cpu(): better(1)},
			},
		},
		readWorkloads(s),
		dnsWorkloads(s),
		[]workload{
			{
				name: "watch/large", title: change(s.Large, "at client nodes"), measure: withCatalog(watchLarge),
				targets: goals{lastWatcher: better(10), allCPU: better(10)},
			},
			{name: "watch/servers", title: change(s.Medium, "at servers"), measure: withCatalog(watchAtServers), targets: goals{serverCPU: better(20)}},
			{name: "watch/clients", title: change(s.Medium, "at client nodes"), measure: withCatalog(watchAtClients)},
			{name: "watch/cached", title: change(s.Medium, "at client nodes, with ?cached"), measure: withCatalog(watchCached)},
			{
				name: "fleet/change", title: change(s.Medium, "on a simulated client node each"), measure: withFleet(fleetChange),
				targets: goals{serverCPU: better(1), serverBytes: better(1)},
			},
			{name: "fleet/failure", title: fmt.Sprintf("30 %% of %d simulated client nodes fail, and return", s.Watchers), measure: withFleet(fleetFailure)},
			{name: "watch/mass-failure", title: fmt.Sprintf("30 %% of %d nodes fail, %d watchers at client nodes", s.Nodes, s.Watchers), measure: withCatalog(massFailure)},
			{
				name: "watch/tokens", title: change(s.Medium, "at client nodes, with a token each"), measure: withCatalog(watchWithTokens),
				targets: goals{serverCPU: better(1), serverBytes: better(1)},
			},
		},
		sessionWorkloads(s),
		[]workload{
			{name: "watch/prefix", title: fmt.Sprintf("one change among %d keys, %d watchers at client nodes", s.PrefixKeys, s.Watchers), measure: withCatalog(watchPrefix)},
			{name: "watch/others", title: fmt.Sprintf("changes that concern none of %d watchers at client nodes", s.Watchers), measure: withCatalog(watchOthers)},
			{name: "register", title: "registrations at all servers", measure: withCatalog(register)},
			{
				name: "outage", title: "requests at client nodes while all servers are paused", measure: withCatalog(outage),
				targets: goals{answeredDNS: atLeast(100), answeredUseCache: atLeast(100), answeredCached: atLeast(100)},
			},
		},
		hostWorkloads(s),
	)
	for _, w := range keyWorkloads(s) {
		w.stage = keyStage
		all = append(all, w)
	}
	return slices.Concat(all, churnWorkloads(s), clientWorkloads(s))
}

func withCatalog(measure measurement) measurement {
	return func(ctx context.Context, t *trial) error {
		if err := t.loadCatalog(ctx); err != nil {
			return err
		}
		return measure(ctx, t)
	}
}

// A figure is a quantity that workloads measure.
type figure struct {
	Name string `json:"name"`
	Unit unit   `json:"unit"`
}

type unit string

const (
	millis       unit = "ms"
	perSecondCPU unit = "ms/s"
	kilobytes    unit = "kB"
	megabytes    unit = "MB"
	count        unit = ""
	perSecond    unit = "/s"
	percent      unit = "%"
)

func (u unit) moreIsBetter() bool { return u == perSecond || u == percent }

// The figures that several workloads have, or that have a target of their own.
var (
	cpuPerRequest = figure{"CPU per request", millis}
	rate          = figure{"requests", perSecond}
	p99           = figure{"99th percentile", millis}
	lastWatcher   = figure{"time to the last watcher", millis}
	serverCPU     = figure{"server CPU per change", millis}
	allCPU        = figure{"CPU of all nodes per change", millis}
	serverBytes   = figure{"bytes from servers per change", kilobytes}
	serverPeak    = figure{"peak memory of a server", megabytes}
	wokenWatchers = figure{"responses to watchers", count}
	slowestWrite  = figure{"slowest unrelated write", millis}
)

type goals map[figure]targets.Target

// better is the target of being at least so many times better than Consul.
func better(times float64) targets.Target {
	return targets.Target{Bound: times, AtLeast: true, Relative: true}
}

func atLeast(bound float64) targets.Target { return targets.Target{Bound: bound, AtLeast: true} }
func atMost(bound float64) targets.Target  { return targets.Target{Bound: bound} }

func (w workload) target(f figure) targets.Target {
	for _, g := range []goals{w.targets, {slowestWrite: atMost(100), wokenWatchers: atMost(0)}} {
		if t, ok := g[f]; ok {
			return t
		}
	}
	return better(1)
}
