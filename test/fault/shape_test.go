// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// shape is the cluster configuration of a history. The zero value of a field disables its feature.
type shape struct {
	servers     int // at bootstrap
	clientNodes int
	partitions  int
	gossip      bool
	side        bool // each server has a side disk
	tinyJournal bool // a large value does not fit into the journal on the side disk
	alwaysHedge bool // hedge = 0s
	tls         bool
	acls        bool // default deny
	backups     bool
	scrubs      bool            // scrub often, so that scrubs overlap with all other faults
	hop         time.Duration   // one-way delay between nodes
	multipliers [maxServers]int // raft_multiplier of each server; 0 means 1

	snapshotThreshold, trailingLogs uint64
	demoteAfter                     time.Duration

	preferred string // the locality in which leaders are placed

	skipSyncs bool // data disks skip syncs of log segments
}

// The operator keeps the number of servers in this range.
const (
	minServers = 3
	maxServers = 5
)

func oneIn(rnd *rand.Rand, n int) bool { return rnd.IntN(n) == 0 }

func pick[T any](rnd *rand.Rand, from ...T) T { return from[rnd.IntN(len(from))] }

func shuffled[T any](rnd *rand.Rand, all []T) []T {
	all = slices.Clone(all)
	rnd.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// upTo draws a duration below limit.
func upTo(rnd *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(int64(limit)))
}

func drawShape(rnd *rand.Rand) shape {
	s := shape{
		servers: pick(rnd, minServers, maxServers), clientNodes: pick(rnd, 0, 0, 1, 2), partitions: pick(rnd, 1, 1, 1, 2),
		side: !oneIn(rnd, 4), tls: oneIn(rnd, 4), acls: oneIn(rnd, 2), backups: oneIn(rnd, 3),
		hop:         pick(rnd, virtual.LocalHop, virtual.LocalHop, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond, 60*time.Millisecond),
		demoteAfter: pick(rnd, 4*time.Second, 10*time.Minute),
	}
	s.gossip = s.clientNodes > 0 || oneIn(rnd, 2)
	s.alwaysHedge = s.side && oneIn(rnd, 3)
	if !oneIn(rnd, 3) { // otherwise the defaults apply, and servers restart without a snapshot
		s.snapshotThreshold, s.trailingLogs = 64+rnd.Uint64N(512), 32+rnd.Uint64N(512)
	}
	if oneIn(rnd, 4) {
		for i := range s.multipliers {
			s.multipliers[i] = pick(rnd, 1, 1, 2, 5)
		}
	}
	s.preferred = pick(rnd, "", locality(0), locality(1))
	s.scrubs, s.tinyJournal = oneIn(rnd, 2), s.side && oneIn(rnd, 5)
	return s
}

// locality returns the locality of the i-th server.
func locality(i int) string { return fmt.Sprint("zone=", i%minServers) }

// features lists the enabled features, for the journal and the summary.
func (s *shape) features() []string {
	all := []string{fmt.Sprint(s.servers, " servers"), fmt.Sprint("hops of ", s.hop)}
	for name, on := range map[string]bool{
		"client nodes": s.clientNodes > 0, "two partitions": s.partitions > 1, "gossip": s.gossip, "side disks": s.side,
		"hedge = 0s": s.alwaysHedge, "TLS": s.tls, "ACLs": s.acls, "scheduled backups": s.backups, "unequal timing": s.slowest() > time.Second,
		"frequent snapshots": s.snapshotThreshold > 0, "early demotion": s.demoteAfter < long, "preferred locality": s.preferred != "",
		"frequent scrubbing": s.scrubs, "tiny journals": s.tinyJournal,
	} {
		if on {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all
}

// timing returns the timing of the i-th server. Replacement and promotion are quick enough to happen several times in a
// history.
func (s *shape) timing(i int) node.Timing {
	return node.Timing{
		HeartbeatTimeout: time.Duration(s.multipliers[i]) * time.Second,
		SnapshotInterval: 5 * time.Second, SnapshotThreshold: s.snapshotThreshold, TrailingLogs: s.trailingLogs,
		ReplaceAfter: 3 * time.Second, DemoteAfter: s.demoteAfter, SettleFor: time.Second,
	}
}

// slowest is the longest heartbeat timeout of any server.
func (s *shape) slowest() time.Duration {
	return time.Duration(max(1, slices.Max(s.multipliers[:]))) * time.Second
}

// progressTime is how long a connected majority may take to commit a write: 30 s with the default timing.
// It allows for a raft RPC that times out (10 s), raft's longest backoff (10 s) and several elections.
func (s *shape) progressTime() time.Duration { return 20*time.Second + 10*s.slowest() }

// scrubSetting is the value of storage.scrub_interval.
func (s *shape) scrubSetting() string {
	if s.scrubs {
		return scrubInterval.String()
	}
	return "1h"
}

func (s *shape) partitionNames() []string {
	var names []string
	for i := range s.partitions {
		names = append(names, node.PartitionName(i))
	}
	return names
}
