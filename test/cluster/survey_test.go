// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestClusterStatus reads /_status/cluster without a token, through a client node, while servers become unreachable.
func TestClusterStatus(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		c.Leader("default")
		client := c.clientOn(c.net.base, "web", "a")
		c.awaitResponse(client, "/_status/cluster", `"status":"healthy","failure_tolerance":1`)
		c.awaitResponse(client, "/_status/cluster", `"kind":"election"`)
		for _, name := range []string{"a", "b", "c"} {
			c.awaitResponse(client, "/_status/cluster?reports", `"report":{"node":"`+name+`"`)
		}
		first := c.Follower("default")
		c.Kill(first)
		c.awaitResponse(client, "/_status/cluster", `"status":"degraded","failure_tolerance":0,"findings":[{"kind":"unreachable","severity":"critical","node":"`+first+`"`)
		c.Kill(c.Leader("default"))
		c.awaitResponse(client, "/_status/cluster", `"status":"unavailable"`)
	})
}
