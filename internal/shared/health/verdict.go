// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package health decides whether a cluster is healthy. [Judge] turns observations of nodes into a [Verdict]: the
// leaders, the failure tolerance, and a [Finding] with a remedy for each problem.
//
// Plans, rollout gates, the data source, the command line, the console and the host agent all use these rules, and
// autopilot shares those for replication. A server judges the engines for the console and the command line, and a plan
// also sees host agents.
//
// The package is pure. It performs no I/O and reads no clock, and it links only the API's types. A problem without a
// kind is reported as [Other].
package health

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// DefaultPartition is the partition that every cluster has.
const DefaultPartition = "default"

// Status summarizes a verdict.
type Status string

// The statuses.
const (
	Healthy     Status = "healthy"      // there is no finding above Notice
	Degraded    Status = "degraded"     // every partition has a leader, and something needs attention
	Unavailable Status = "unavailable"  // a partition has no leader, or one that cannot commit
	NotObserved Status = "not_observed" // too little was observed to know whether there is a leader
)

// Verdict is the health of a cluster.
type Verdict struct {
	Status Status `json:"status"`
	// Leaders maps each reported partition to the name of its leader, or to the empty string.
	Leaders map[string]string `json:"-"`
	// FailureTolerance is how many more voters can fail before a partition loses its quorum.
	FailureTolerance int `json:"failure_tolerance"`
	// Ready names the nodes that run, are full members, and know the leader of every partition, which can commit.
	Ready []string `json:"-"`
	// Findings are ordered by urgency.
	Findings []Finding `json:"findings"`
}

// Judge returns the health of the cluster that consists of nodes.
func Judge(nodes []Node, now time.Time) Verdict {
	nodes = withDeployment(nodes)
	groups := groupsOf(nodes)
	v := Verdict{Leaders: map[string]string{}, Ready: []string{}, Findings: []Finding{}}
	for _, g := range groups {
		v.Leaders[g.name] = g.leader
		v.Findings = append(v.Findings, g.findings(nodes)...)
	}
	if len(groups) == 0 && observed(nodes) {
		v.Findings = append(v.Findings, group{name: DefaultPartition}.noLeader(nodes))
	}
	for i := range nodes {
		n := &nodes[i]
		own := slices.Concat(n.findings(groups, now), departed(n, nodes), lostWrites(n, nodes), missingBackups(n, nodes))
		v.Findings = append(v.Findings, own...)
		if !slices.ContainsFunc(own, Finding.NotReady) && n.knowsLeaders(v.Leaders) && !slices.ContainsFunc(groups, func(g group) bool { return g.noProgress != "" }) {
			v.Ready = append(v.Ready, n.Name)
		}
	}
	v.Findings = withoutRepeatedLosses(v.Findings)
	slices.SortStableFunc(v.Findings, byUrgency)
	v.Status = v.status(nodes, groups)
	for i, g := range groups {
		if t := v.tolerance(nodes, g); i == 0 || t < v.FailureTolerance {
			v.FailureTolerance = t
		}
	}
	return v
}

// WithClient adds the findings about a client node, which the servers do not observe.
func (v Verdict) WithClient(report *api.NodeStores, now time.Time) Verdict {
	var groups []group
	for name, leader := range v.Leaders {
		groups = append(groups, group{name: name, leader: leader})
	}
	client := Node{Name: report.Node, Role: Client, Engine: Running, Report: report}
	v.Findings = append(slices.Clone(v.Findings), client.findings(groups, now)...)
	slices.SortStableFunc(v.Findings, byUrgency)
	if v.Status == Healthy && v.needsAttention() {
		v.Status = Degraded
	}
	return v
}

// Unconfirmed returns the verdict as an observer outside the cluster may state it. A server that it cannot reach may be healthy,
// so that alone makes the cluster not observed, rather than degraded.
func (v Verdict) Unconfirmed() Verdict {
	if v.Status != Degraded {
		return v
	}
	v.Findings = slices.Clone(v.Findings)
	for i := range v.Findings {
		if f := &v.Findings[i]; f.Kind == Unreachable {
			f.Severity = Notice
			f.Remedy = "It may be healthy. Check that this machine can reach its HTTP API, which may require a client certificate."
		}
	}
	slices.SortStableFunc(v.Findings, byUrgency)
	if !v.needsAttention() {
		v.Status = NotObserved
	}
	return v
}

func (v Verdict) needsAttention() bool {
	return slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Severity != Notice })
}

// Of returns the findings about the named node, or about the whole cluster for the empty string.
func (v Verdict) Of(node string) []Finding {
	return slices.DeleteFunc(slices.Clone(v.Findings), func(f Finding) bool { return f.Node != node })
}

// withDeployment returns a copy of the nodes in which all have HostAgent if one has an agent. A node that does not respond cannot
// say so itself, and neither does a client node or a server of release 0.6.0.
func withDeployment(nodes []Node) []Node {
	hasAgents := slices.ContainsFunc(nodes, func(n Node) bool { return n.HostAgent || (n.Report != nil && n.Report.HostAgent) })
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].HostAgent = hasAgents
	}
	return nodes
}

// observed reports whether the state of a majority of the voters is known.
func observed(nodes []Node) bool {
	voters, known := 0, 0
	for i := range nodes {
		if nodes[i].Role == Voter {
			voters++
			if nodes[i].Engine != Unknown {
				known++
			}
		}
	}
	return 2*known > voters
}

func (v Verdict) status(nodes []Node, groups []group) Status {
	switch {
	case len(groups) == 0 && !observed(nodes):
		return NotObserved
	case len(groups) == 0, slices.ContainsFunc(groups, func(g group) bool { return !g.commits() }):
		return Unavailable
	case v.needsAttention():
		return Degraded
	}
	return Healthy
}

func (v Verdict) tolerance(nodes []Node, g group) int {
	if !g.commits() {
		return 0
	}
	voters, healthy := 0, 0
	for i := range nodes {
		if nodes[i].Role != Voter {
			continue
		}
		voters++
		if !slices.ContainsFunc(v.Findings, func(f Finding) bool {
			return f.Node == nodes[i].Name && f.Kind.has(noQuorum) && (f.Partition == "" || f.Partition == g.name)
		}) {
			healthy++
		}
	}
	return FailureTolerance(voters, healthy)
}

// knowsLeaders reports whether every partition has a leader that the node knows of.
func (n *Node) knowsLeaders(leaders map[string]string) bool {
	for _, p := range n.Report.Partitions() {
		if leaders[p.Name] == "" {
			return false
		}
	}
	return !n.Leaderless
}

// Role is a node's part in the cluster.
type Role int

// The roles.
const (
	Voter Role = iota
	NonVoter
	Client
)

// EngineState is the observed state of a node's engine.
type EngineState int

// The states of an engine.
const (
	Unknown      EngineState = iota // the node could not be observed, so its engine may be running
	Running                         // its API responds
	Starting                        // its process has not opened the API yet
	Unresponsive                    // its API accepts connections and does not respond
	Stopped                         // it has no process, and has not failed
	Exited                          // it exited unexpectedly
	Held                            // it was killed, and is blocked in the kernel
)

// Node is the observation of one node.
type Node struct {
	Name   string
	Role   Role
	Engine EngineState
	// Reason explains an engine that is Unknown or has Exited.
	Reason string
	// Report is the engine's own status. It is nil unless the engine is Running.
	Report *api.NodeStores
	// Leaderless is true for a client that is known to reach no leader.
	Leaderless bool
	// HostAgent means that the node is known to have a host agent, whatever its Report says.
	HostAgent bool
	// Host holds the findings of the node's host agent. Those that repeat the Report are ignored.
	Host []Finding
}

// partition returns the node's view of the named partition.
func (n *Node) partition(name string) (api.Partition, bool) {
	for _, p := range n.Report.Partitions() {
		if p.Name == name {
			return p, true
		}
	}
	return api.Partition{}, false
}
