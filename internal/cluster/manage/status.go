// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// NodeStatus is the status of a node as its agent reports it.
type NodeStatus struct {
	Name  string `json:"name"`
	Agent string `json:"agent"` // running | unreachable
	// Engine is the engine's state. It is empty if the agent is unreachable, as are Role and Backend.
	Engine string `json:"engine"`
	// Role is leader, follower, non-voter or client. It is empty if the engine is not running.
	Role string `json:"role"`
	// Backend is the backend of the log on the node's disks.
	Backend string `json:"backend"`
	HTTP    string `json:"http"`
	// Problems are the findings about the node, one per line.
	Problems []string `json:"problems"`
}

// Status returns the status of each node, and the health of the cluster.
func (c *Cluster) Status(s *Observation) ([]NodeStatus, health.Verdict) {
	verdict := s.Nodes.Health()
	endpoints := c.Want.Endpoints(s.Machines)
	all := []NodeStatus{}
	for _, name := range s.Nodes.Names() {
		n := s.Nodes[name]
		st := NodeStatus{Name: name, Agent: "running", Engine: n.Status.Engine.State, Backend: plan.BackendOnDisk(n.Status), HTTP: endpoints[name], Problems: []string{}}
		switch {
		case !n.Reachable():
			st.Agent = "unreachable"
		case !n.EngineRunning():
		case n.Client():
			st.Role = "client"
		case verdict.Leaders[health.DefaultPartition] == name:
			st.Role = "leader"
		case s.Current.Nodes[name].Voter:
			st.Role = "follower"
		default:
			st.Role = "non-voter"
		}
		for _, f := range verdict.Of(name) {
			st.Problems = append(st.Problems, f.String())
		}
		all = append(all, st)
	}
	return all, verdict
}
