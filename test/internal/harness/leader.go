// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var errNoLeader = errors.New("the cluster has no leader")

// AskLeader asks one node for the leader, and returns its position among the raft addresses of the servers.
func AskLeader(ctx context.Context, c *api.Client, servers []string) (int, error) {
	address, err := c.StatusLeader(ctx, "")
	if err != nil {
		return 0, err
	}
	return LeaderAt(servers, address)
}

// LeaderAt is like [AskLeader] for a caller that has read /v1/status/leader with its own client.
func LeaderAt(servers []string, address string) (int, error) {
	if address == "" {
		return 0, errNoLeader
	}
	i := slices.Index(servers, address)
	if i < 0 {
		return 0, fmt.Errorf("the leader %s is not one of %v", address, servers)
	}
	return i, nil
}

// Status is what a server reports about itself.
type Status struct {
	ID     string
	Leader bool
	Term   uint64
	// Armed means that the log can fail over to a side disk.
	Armed bool
}

// StatusOf returns the status of the first partition in a response of /_status/stores.
func StatusOf(node api.NodeStores) (Status, error) {
	if len(node.Stores) == 0 || len(node.Stores[0].Partitions) == 0 {
		return Status{}, fmt.Errorf("server %s has no partition yet", node.Node)
	}
	p := node.Stores[0].Partitions[0]
	sides := node.Stores[0].Failover.Sides
	return Status{ID: node.Node, Leader: p.State == "Leader", Term: p.Term, Armed: len(sides) > 0 && sides[0].Armed}, nil
}

// Leader returns the position of the server that leads in the highest term. A former leader may not know yet that it
// was replaced.
func Leader(servers []Status) (int, error) {
	leader := -1
	for i, s := range servers {
		if s.Leader && (leader < 0 || s.Term >= servers[leader].Term) {
			leader = i
		}
	}
	if leader < 0 {
		return 0, errNoLeader
	}
	return leader, nil
}
