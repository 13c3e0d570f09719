// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package schedule describes a test of a cluster as text: one line for the cluster, and one for each event.
//
//	cluster servers=3 side
//	cast victim,peer,witness                # the leader, and the servers after it
//	disk victim disks=data fault=stall as=stall
//	wait 10s
//	kill peer for=5s
//	end stall
//
// A line has a verb, an argument, and options. The options are the tags of the fields of Cluster and Event, and verbs.go
// says which verb takes which. A schedule states only what happens. What must hold is the judge's business.
//
// Nodes are named a to e for servers, and x and y for client nodes. "leader", "servers" and "nodes" stand for the current
// ones, and cast defines more names.
package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// A Schedule is a cluster and what happens to it.
type Schedule struct {
	Cluster Cluster
	Events  []Event
}

// Names are nodes, or names that stand for nodes.
type Names = []string

// The machines. A cluster begins with the first servers, and the others are spares.
var (
	ServerNames = Names{"a", "b", "c", "d", "e"}
	ClientNames = Names{"x", "y"}
)

// The names that are resolved when their event begins.
const (
	Leader  = "leader"  // of the event's partition, or any server while there is none
	Servers = "servers" // the members
	Nodes   = "nodes"   // the members and the client nodes
)

// Cluster is the configuration of the nodes and their clients. Except for Servers, a zero value selects the product's
// default, or disables a feature.
type Cluster struct {
	Servers int   `key:"servers"`
	Clients int   `key:"clients"` // client nodes, which imply Gossip
	Fleet   int   `key:"fleet"`   // further client nodes, which are idle and have no faults of their own
	Order   Names `key:"order"`   // these nodes start one after another, after all others

	Backend      string `key:"backend"`
	DiskGiB      []int  `key:"disk-gib"`     // the size of each server's data disk
	TwoStores    bool   `key:"two-stores"`   // a second partition, whose store is on the side disk
	Side         bool   `key:"side"`         // logs fail over to the other disk
	TinyJournal  bool   `key:"tiny-journal"` // a large value does not fit into the journal
	AlwaysHedge  bool   `key:"always-hedge"`
	ExitIfQuorum bool   `key:"exit-if-quorum"` // storage.max_sync_exit, as in an upgraded cluster
	NoSettings   bool   `key:"no-settings"`    // not even the cluster settings with which tests save time are changed
	Verify       bool   `key:"verify"`         // log verification

	// Discovery configures the nodes as for Consul: they have empty disks, a service, and retry_join instead of a list of servers.
	Discovery Discovery `key:"discovery"`

	// Neighbours is the number of servers of an unrelated cluster, which TakeOver gives the addresses of this one. Neighbour is its kind.
	Neighbours int       `key:"neighbours"`
	Neighbour  Neighbour `key:"neighbour"`
	GossipKey  GossipKey `key:"gossip-key"`

	Locate  bool `key:"locate"` // servers search for one that has moved
	Gossip  bool `key:"gossip"`
	TLS     bool `key:"tls"`
	Enroll  bool `key:"enroll"` // the CA is external and offline, and the fleet obtains its certificates from the servers
	ACLs    bool `key:"acls"`   // default deny
	Backups bool `key:"backups"`

	Hop               time.Duration `key:"hop"`         // one-way delay between nodes
	Multipliers       []int         `key:"multipliers"` // raft_multiplier of each server
	Scrub             time.Duration `key:"scrub"`
	SnapshotThreshold uint64        `key:"snapshot-threshold"`
	TrailingLogs      uint64        `key:"trailing-logs"`
	QuickAutopilot    bool          `key:"quick-autopilot"` // servers are replaced and promoted within seconds
	DemoteAfter       time.Duration `key:"demote-after"`
	ReconnectTimeout  time.Duration `key:"reconnect-timeout"` // for how long gossip remembers a failed node; 72 h by default
	Expect            []int         `key:"expect"`            // bootstrap_expect of each server; they then maintain their lists by gossip
	Preferred         string        `key:"preferred"`         // the locality of leaders; see LocalityOf

	FullLoad bool   `key:"full-load"` // clients use every feature, and not only single keys
	Seed     uint64 `key:"seed"`      // of the clients
}

// Discovery is what the nodes have in retry_join.
type Discovery string

// The kinds of discovery.
const (
	ByAddress Discovery = "addresses" // those of the servers when the node started; a client node has only the first
	ByTag     Discovery = "tags"      // whichever machines are servers now
	// ByTemplate is the first addresses of the first servers, as in a launch template that nobody updates.
	ByTemplate Discovery = "template"
)

// Neighbour is what an unrelated cluster has in common with the one under test, besides its name.
type Neighbour string

// The kinds of neighbour. Their servers have the names of those under test, except for the only server of a NewNeighbour, which
// would otherwise be the same as a server that has lost its disk.
const (
	OldNeighbour    Neighbour = ""           // runs from the start, in the same datacenter
	CopiedNeighbour Neighbour = "copy"       // the same, with the data of a backup
	NewNeighbour    Neighbour = "new"        // is created by the first TakeOver, in the same datacenter
	OtherDatacenter Neighbour = "datacenter" // the same, in another one
)

// GossipKey says whether the nodes have a gossip key, and whether a neighbour has the same one.
type GossipKey string

// The uses of gossip keys.
const (
	NoKey       GossipKey = ""
	SeparateKey GossipKey = "separate"
	SharedKey   GossipKey = "shared"
)

// Partitions returns the names of the partitions.
func (c *Cluster) Partitions() []string {
	if c.TwoStores {
		return []string{"default", "p2"}
	}
	return []string{"default"}
}

// Failover returns the mode of log failover.
func (c *Cluster) Failover() string {
	switch {
	case !c.Side:
		return options.Disabled
	case c.TwoStores:
		return options.AmongStores
	}
	return options.SideDisk
}

// Heartbeat returns the longest heartbeat timeout of any server.
func (c *Cluster) Heartbeat() time.Duration {
	return time.Duration(slices.Max(append([]int{1}, c.Multipliers...))) * time.Second
}

// An Event is one line of a schedule. A fault lasts for its time, or else until End, Start, Heal or Settle ends it.
type Event struct {
	Verb Verb
	On   Names `key:"on"`
	To   Names `key:"to"`

	Disks []baddisk.Disk `key:"disks"`
	baddisk.Impairment
	MustAffect bool   `key:"must-affect"` // it is a finding if the fault affects no call
	File       string `key:"file"`        // one of baddisk.Files
	Text       string `key:"text"`
	Loss       Loss   `key:"loss"`

	Partition string        `key:"partition"`
	Time      time.Duration `key:"time"`
	Count     int           `key:"count"`
	Bytes     int           `key:"bytes"`
	Percent   int           `key:"percent"`
	OneWay    bool          `key:"one-way"`
	Reset     bool          `key:"reset"`
	By        Verb          `key:"by"`
	Seed      uint64        `key:"seed"`

	Label string        `key:"as"`
	After time.Duration `key:"after"` // the event is deferred, and the schedule continues
	For   time.Duration `key:"for"`
}

// Rand returns the source of what the event leaves open, such as the offset of a flipped bit.
func (e Event) Rand() *rand.Rand { return rand.New(rand.NewPCG(e.Seed, 0)) }

// Damage brings about a Damage event in the directories of one server.
func (e Event) Damage(dirs map[baddisk.Disk]string) (baddisk.Damages, error) {
	if e.File == "" {
		return baddisk.DamageAny(e.Rand(), dirs[baddisk.Data], dirs[baddisk.Side])
	}
	file := baddisk.FileNamed(e.File)
	return file.Damage(e.Rand(), dirs[file.Disk], e.Fault, e.Text)
}

// Loss is what a power cut does to unflushed writes.
type Loss string

// The losses.
const (
	LoseAll  Loss = ""
	LoseSome Loss = "some"
	LoseNone Loss = "none"
)

// LocalityOf returns the locality of a server. The servers take turns among three zones.
func LocalityOf(server string) string {
	return fmt.Sprint("zone=", slices.Index(ServerNames, server)%3)
}
