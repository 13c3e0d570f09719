// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import "github.com/holdfastdb/terraform-provider-holdfast/engine/api"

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
