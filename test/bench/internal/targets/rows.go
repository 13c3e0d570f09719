// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package targets measures Holdfast and etcd across zones and regions and on slow disks, and compares the results with Holdfast's
// performance targets. Every run of a row gets new clusters.
package targets

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
)

// Unit is the unit of a row's values.
type Unit string

// The units.
const (
	RoundTrips   Unit = "round trips" // between the leader and its nearest follower
	PerSecond    Unit = "/s"
	Seconds      Unit = "s"
	Milliseconds Unit = "ms"
	Megabytes    Unit = "MB"
	Count        Unit = ""
)

// Target is a bound on Holdfast's median.
type Target struct {
	Bound    float64 `json:"bound"`
	AtLeast  bool    `json:"at_least"` // otherwise at most
	Relative bool    `json:"relative"` // the bound is on the ratio to the peer's median
}

// Row is one measurement with its target.
type Row struct {
	Name     string           `json:"name"`
	Title    string           `json:"title"`
	Topology cluster.Topology `json:"topology"`
	Unit     Unit             `json:"unit"`
	Target   Target           `json:"target"`
	// Soak marks the long row, which runs once, with all CPUs busy, and only if it is selected by name.
	Soak bool `json:"-"`

	measure func(context.Context, *Plan, *cluster.Cluster) (Sample, error)
	// concurrent measures both systems at the same time. It is set for rows that mostly wait.
	concurrent  bool
	storage     cluster.Storage
	anyLeader   bool
	defaultDeny bool // for Holdfast only
	// noSideDisk measures Holdfast with failover disabled. besideDisabled uses Holdfast with failover disabled as the peer,
	// instead of etcd.
	noSideDisk, besideDisabled bool
}

// Rows returns all rows.
func Rows() []Row {
	return append([]Row{
		{
			Name: "latency", Title: "median write at 200 writes/s", Topology: cluster.Regions,
			Unit: RoundTrips, Target: Target{Bound: 1.1}, measure: latency,
		},
		{
			// The load is light enough that the network limits it, and not the CPUs of a small machine.
			Name: "few-clients", Title: "writes, 8 clients", Topology: cluster.Regions,
			Unit: PerSecond, Target: Target{Bound: 0.9, AtLeast: true, Relative: true}, measure: throughput(8, smallValue),
		},
		{
			Name: "throughput", Title: "writes, 64 clients", Topology: cluster.Regions,
			Unit: PerSecond, Target: Target{Bound: 1.05, AtLeast: true, Relative: true}, measure: throughput(64, smallValue),
		},
		{
			Name: "large", Title: "writes of 512 KiB, 4 clients", Topology: cluster.Regions,
			Unit: PerSecond, Target: Target{Bound: 0.9, AtLeast: true, Relative: true}, measure: throughput(4, 512<<10),
		},
		{
			Name: "zone-latency", Title: "median write at 200 writes/s", Topology: cluster.Zones,
			Unit: RoundTrips, Target: Target{Bound: 1, Relative: true}, measure: latency,
		},
		{
			Name: "zone-throughput", Title: "writes, 64 clients", Topology: cluster.Zones,
			Unit: PerSecond, Target: Target{Bound: 3, AtLeast: true, Relative: true}, measure: throughput(64, smallValue), defaultDeny: true,
		},
		{
			Name: "zone-memory", Title: "resident memory of a server, 100,000 keys of 1 KB", Topology: cluster.Zones,
			Unit: Megabytes, Target: Target{Bound: 1, Relative: true}, measure: memory, defaultDeny: true,
		},
		{
			Name: "zone-read-memory", Title: "the same, a minute after every key was read", Topology: cluster.Zones,
			Unit: Megabytes, Target: Target{Bound: 0.9, Relative: true}, measure: memoryAfterReads, defaultDeny: true,
		},
		{
			Name: "kill", Title: "time without writes after the leader is killed", Topology: cluster.Regions,
			Unit: Seconds, Target: Target{Bound: 0.75, Relative: true}, measure: killLeader, concurrent: true,
		},
		{
			Name: "return", Title: "time without writes when a follower returns and the other dies", Topology: cluster.Regions,
			Unit: Seconds, Target: Target{Bound: 0.2}, measure: followerReturns, concurrent: true,
		},
		{
			Name: "lag", Title: "lag of the far follower at 2,000 writes/s", Topology: cluster.Remote,
			Unit: Seconds, Target: Target{Bound: 0.2}, measure: lag,
		},
		{
			Name: "visible", Title: "time until a write is visible at a follower", Topology: cluster.Zones,
			Unit: Milliseconds, Target: Target{Bound: 5}, measure: visibility,
		},
		{
			Name: "hang", Title: "slowest write while the leader's data disk hangs", Topology: cluster.Regions,
			Unit: RoundTrips, Target: Target{Bound: 3}, measure: diskHangs, concurrent: true, storage: cluster.HangingDisks,
		},
		{
			// This row sets anyLeader, because a manual leadership transfer would suspend leader placement.
			Name: "slow", Title: "time until a leader with 200 ms slower links is replaced", Topology: cluster.Regions,
			Unit: Seconds, Target: Target{Bound: 15}, measure: slowLeader, concurrent: true, anyLeader: true,
		},
		{
			Name: "partial", Title: "failed writes at a follower that cannot reach the leader", Topology: cluster.Regions,
			Unit: Count, measure: partialPartition, concurrent: true,
		},
		{
			Name: "elections", Title: "elections with 5 % packet loss and all CPUs busy", Topology: cluster.Regions,
			Unit: Count, measure: elections, concurrent: true, Soak: true,
		},
	}, flushRows()...)
}
