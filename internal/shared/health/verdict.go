// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"slices"
	"time"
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
		own := n.findings(groups, now)
		v.Findings = append(v.Findings, own...)
		if !slices.ContainsFunc(own, Finding.NotReady) && n.knowsLeaders(v.Leaders) && !slices.ContainsFunc(groups, func(g group) bool { return g.noProgress != "" }) {
			v.Ready = append(v.Ready, n.Name)
		}
	}
	slices.SortStableFunc(v.Findings, byUrgency)
	v.Status = v.status(nodes, groups)
	for i, g := range groups {
		if t := v.tolerance(nodes, g); i == 0 || t < v.FailureTolerance {
			v.FailureTolerance = t
		}
	}
	return v
}

// Of returns the findings about the named node, or about the whole cluster for the empty string.
func (v Verdict) Of(node string) []Finding {
	return slices.DeleteFunc(slices.Clone(v.Findings), func(f Finding) bool { return f.Node != node })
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
	case slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Severity != Notice }):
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
