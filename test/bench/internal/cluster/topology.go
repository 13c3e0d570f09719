// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"time"
)

// The servers. A is the leader of a new cluster, B its near follower and C its far follower.
const (
	A = iota
	B
	C
	Size
)

// Name returns the name of a server.
func Name(server int) string { return "abc"[server : server+1] }

// Topology is the round-trip times between the servers, and the time that is added to each sync.
type Topology struct {
	Name string        `json:"name"`
	AB   time.Duration `json:"a_b_ns"`
	BC   time.Duration `json:"b_c_ns"`
	AC   time.Duration `json:"a_c_ns"`
	Sync time.Duration `json:"sync_ns"`
}

var (
	// Zones are three zones of one region, with network disks.
	Zones = Topology{"zones", 1500 * time.Microsecond, 1500 * time.Microsecond, 1500 * time.Microsecond, 2 * time.Millisecond}
	// Regions are the east, the centre and the west of the United States.
	Regions = Topology{"regions", 26 * time.Millisecond, 40 * time.Millisecond, 62 * time.Millisecond, 0}
	// Remote is two servers in one region and the third in another.
	Remote = Topology{"remote", 500 * time.Microsecond, 62 * time.Millisecond, 62 * time.Millisecond, 0}
	// Flushes is one zone, for the rows that slow down its disks.
	Flushes = Topology{"flushes", 500 * time.Microsecond, 500 * time.Microsecond, 500 * time.Microsecond, 0}
)

// QuorumRoundTrip is the time that A needs to reach a majority.
func (t Topology) QuorumRoundTrip() time.Duration { return min(t.AB, t.AC) }

// Slower returns the topology with d added to the round trips of one server.
func (t Topology) Slower(server int, d time.Duration) Topology {
	for opposite, link := range [Size]*time.Duration{&t.BC, &t.AC, &t.AB} {
		if opposite != server {
			*link += d
		}
	}
	return t
}

func (t Topology) String() string {
	return fmt.Sprintf("%s: round trips a-b %v, b-c %v, a-c %v; %v added to each sync", t.Name, t.AB, t.BC, t.AC, t.Sync)
}
