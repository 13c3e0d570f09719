// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Node is what a plan of steps has to know of one node, as it is now.
type Node struct {
	Name  string
	Voter bool
	// Client: it is no server, and the cluster can do without it at any time. Alone is why it is none that serves, empty
	// where it does.
	Client bool
	Alone  string
	// Running: the engine's process is there and its API answers.
	Running bool
	// Starting: the API does not answer yet. ReadTime is how long the engine may take to read its data.
	Starting bool
	ReadTime time.Duration
	// Partitions are the raft groups that the engine tells of, one per store.
	Partitions []Partition
	// Hung are the stores whose disk does not answer now.
	Hung []string
	// OnSide are the stores whose log writes to its side: the store's own disk lacks what is newest.
	OnSide []string
	// Restart lists why the engine has to restart: "ports.http: 8501 → 8500".
	Restart []string
	// Reasons are the attributes of those changes.
	Reasons []string
	// Log is the backend that the engine keeps a log in which belongs in the backend Convert. Both are empty
	// where its logs are as they should be.
	Log, Convert string
	// Quarantine is set if the node's data has diverged, so that it does not count toward a quorum.
	Quarantine error
	// Problems are what the engine says of itself.
	Problems []string
	// Unverified says that no range of the log was verified yet since the engine started; never so where verification is off.
	Unverified bool
}

// Partition is one raft group as a node's engine sees it.
type Partition struct {
	Name   string
	Leader bool
	// Applied is the index of the last raft entry that the engine applied, and
	// Commit the last that it knows to be committed.
	Applied, Commit uint64
	// Waiting is what the server waits for before it is a full member, empty for one that is.
	Waiting string
}

// Nodes are those of d as they are observed.
func Nodes(d spec.Cluster, nodes observe.Nodes) []Node {
	leaders := map[string]string{}
	for _, p := range nodes.Partitions() {
		leaders[p] = nodes.LeaderOf(p)
	}
	var all []Node
	for _, name := range nodes.Names() {
		n := nodes[name]
		node := Node{Name: name, Voter: d.Nodes[name].Voter, Running: n.EngineRunning(), Hung: n.Hung(), OnSide: n.OnSecondary(), Restart: Changes(n.Status.Engine.RestartRequired)}
		node.Reasons = attributes(n.Status.Engine.RestartRequired)
		if node.Client = d.Nodes[name].Client || n.Client(); node.Client {
			node.Alone = n.Waiting()
			all = append(all, node)
			continue
		}
		node.Starting, node.ReadTime = n.Status.Engine.State == agentapi.EngineStarting, n.Status.ReadTime()
		node.Quarantine = n.Quarantine()
		node.log(d.Nodes[name].LogStore, n.Status.Engine.Stores)
		for _, p := range n.Partitions() {
			node.Partitions = append(node.Partitions, Partition{
				Name: p.Name, Leader: name == leaders[p.Name], Applied: p.AppliedIndex, Commit: p.CommitIndex, Waiting: p.Waiting,
			})
		}
		all = append(all, node)
	}
	return all
}

// log notes what an engine says of its logs.
func (n *Node) log(want agentapi.RaftLogStore, engine *api.NodeStores) {
	if engine == nil {
		return
	}
	for _, s := range engine.Stores {
		if s.EffectiveBackend != "" && s.EffectiveBackend != want.Backend {
			n.Log, n.Convert = s.EffectiveBackend, want.Backend
		}
		if v := s.Verification; v != nil && v.LastReport == nil {
			n.Unverified = true
		}
	}
	for _, p := range engine.Problems {
		n.Problems = append(n.Problems, p.String())
	}
}

func (n Node) partition(name string) Partition {
	if i := slices.IndexFunc(n.Partitions, func(p Partition) bool { return p.Name == name }); i >= 0 {
		return n.Partitions[i]
	}
	return Partition{Name: name}
}

// leads is how many partitions the node leads.
func (n Node) leads() int {
	led := 0
	for _, p := range n.Partitions {
		if p.Leader {
			led++
		}
	}
	return led
}

// Restart is the restart of one node's engine. With Convert, its logs are moved from the backend Log into that one
// before it serves.
type Restart struct {
	Node         string
	Why, Reasons []string // as Node's Restart and Reasons
	Log, Convert string
	ReadTime     time.Duration // the node's
}

func (s Restart) String() string { return s.Operation().String() }

// Restarts orders the restarts that the nodes need: those that do not vote, then
// followers, then leaders, who leads fewer partitions first, by name within each; clients
// when all servers are done.
func Restarts(nodes []Node) []Restart {
	nodes = slices.Clone(nodes)
	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a.Name, b.Name))
	})
	var steps []Restart
	for _, n := range nodes {
		if len(n.Restart) > 0 || n.Convert != "" {
			steps = append(steps, Restart{Node: n.Name, Why: n.Restart, Reasons: n.Reasons, Log: n.Log, Convert: n.Convert, ReadTime: n.ReadTime})
		}
	}
	return steps
}

func rank(n Node) int {
	switch {
	case n.Client:
		return math.MaxInt
	case !n.Voter:
		return 0
	}
	return 1 + n.leads()
}

// lag is how many entries a node may be behind and still count as caught up:
// writes go on while it is looked at.
const lag = 256

// MayStop returns why the named node's engine may not be stopped now, empty where
// it may. A cluster of one or two voters stops writing while one restarts, which
// cannot be helped; with three or more, the others have to carry on.
func MayStop(nodes []Node, name string) string {
	if isClient(nodes, name) {
		return ""
	}
	for _, n := range nodes {
		if n.Voter && n.Name != name && !n.Running {
			return fmt.Sprintf("voter %s does not run", n.Name)
		}
		if n.Voter && n.Name != name && n.Quarantine != nil {
			return n.Quarantine.Error()
		}
		if len(n.Hung) > 0 && (n.Voter || n.Name == name) { // its engine would be held by it, or a voter may end for it
			return fmt.Sprintf("a disk of %s hangs: %s", n.Name, strings.Join(n.Hung, ", "))
		}
		if len(n.OnSide) > 0 && (n.Voter || n.Name == name) {
			return fmt.Sprintf("a log of %s writes to its side disk, until its own has everything: %s", n.Name, strings.Join(n.OnSide, ", "))
		}
	}
	partitions := partitionNames(nodes)
	if len(partitions) == 0 {
		return "the cluster has no leader"
	}
	for _, p := range partitions {
		if why := mayStopPartition(nodes, name, p); why != "" {
			if len(partitions) > 1 {
				why += " in the partition " + p
			}
			return why
		}
	}
	return ""
}

// mayStopPartition is MayStop for one partition of nodes that run.
func mayStopPartition(nodes []Node, name, partition string) string {
	commit, leader := uint64(0), false
	for _, n := range nodes {
		p := n.partition(partition)
		commit, leader = max(commit, p.Commit), leader || p.Leader
	}
	if !leader {
		return "the cluster has no leader"
	}
	for _, n := range nodes {
		if waits := n.partition(partition).Waiting; waits != "" && n.Voter && n.Name != name {
			return fmt.Sprintf("%s is no full member yet: %s", n.Name, waits)
		}
		if applied := n.partition(partition).Applied; n.Voter && n.Name != name && applied+lag < commit {
			return fmt.Sprintf("voter %s is %d entries behind", n.Name, commit-applied)
		}
	}
	return ""
}

func partitionNames(nodes []Node) []string {
	var names []string
	for _, n := range nodes {
		for _, p := range n.Partitions {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func isClient(nodes []Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && n.Client })
}

// Reads says that the named node's engine is still at its data after a restart, empty where it is not.
func Reads(nodes []Node, name string) string {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return ""
	}
	if nodes[i].Starting {
		return fmt.Sprintf("node %s: its engine still reads its data", name)
	}
	for _, p := range nodes[i].Partitions {
		if slices.ContainsFunc(nodes, func(n Node) bool { return p.Applied+lag < n.partition(p.Name).Commit }) {
			return fmt.Sprintf("node %s: its engine still catches up", name)
		}
	}
	return ""
}

// IsBack returns why the named node does not count as back yet, empty where it does.
func IsBack(nodes []Node, name string) string {
	if why := MayStop(nodes, ""); why != "" && !isClient(nodes, name) {
		return why
	}
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	switch {
	case i < 0:
		return fmt.Sprintf("node %s does not answer", name)
	case !nodes[i].Running:
		return fmt.Sprintf("the engine of %s does not run", name)
	case nodes[i].Alone != "":
		return fmt.Sprintf("the engine of %s does not serve: %s", name, nodes[i].Alone)
	case len(nodes[i].Restart) > 0:
		return fmt.Sprintf("the engine of %s still runs with %s", name, strings.Join(nodes[i].Restart, "; "))
	case nodes[i].Convert != "":
		return fmt.Sprintf("the log of %s is still kept in %s: %s", name, nodes[i].Log, strings.Join(nodes[i].Problems, " "))
	}
	return ""
}

// IsConverted returns why the named node, whose log was converted, does not count as back yet: as IsBack, and with
// verification on, the new log has to be found sound before another server's is touched.
func IsConverted(nodes []Node, name string) string {
	if why := IsBack(nodes, name); why != "" {
		return why
	}
	for _, n := range nodes {
		if n.Name == name && n.Unverified {
			return fmt.Sprintf("the new log of %s is not verified yet", name)
		}
	}
	return ""
}
