// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestRegister checks that the cluster's servers are registered automatically, and that a registration through any node
// is visible on the others.
func TestRegister(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := cluster.New(t, cluster.Options{})
		leader, follower := c.Leader("default"), c.Follower("default")
		known := func(at string) map[string]string {
			all := map[string]string{}
			for _, n := range c.Node(at).NodesHealth() {
				for _, h := range n.Checks {
					all[n.Node.Node+"/"+h.CheckID] = h.Status
				}
			}
			return all
		}
		cluster.Eventually(t, "the servers to be registered", func() error {
			if all := known(follower); len(all) != 3 || all[leader+"/"+contract.SerfHealth] != api.HealthPassing {
				return fmt.Errorf("%v", all)
			}
			return nil
		})
		client := api.CatalogRegistration{Node: "client", Address: "10.0.0.9", Check: &api.HealthCheck{CheckID: contract.SerfHealth, Status: api.HealthPassing}}
		if err := c.Node(follower).Register(t.Context(), client); err != nil {
			t.Fatal(err)
		}
		if all := known(leader); all["client/"+contract.SerfHealth] != api.HealthPassing { // the leader acknowledged the write
			t.Errorf("the leader has %v", all)
		}
		if a, _, err := c.Node(follower).Catalog(t.Context(), "default", node.Default); err != nil || len(a.Nodes()) != 4 {
			t.Errorf("the follower has %v, %v", a.Nodes(), err)
		}
		if err := c.Node(follower).Register(t.Context(), api.CatalogRegistration{Node: "client", Address: "x", Check: &api.HealthCheck{CheckID: "c", ServiceID: "none"}}); err == nil {
			t.Error("a check of an unknown service was registered")
		}
		if err := c.Node(leader).Deregister(t.Context(), api.CatalogDeregistration{Node: "client"}); err != nil {
			t.Fatal(err)
		}
		if all := known(leader); len(all) != 3 {
			t.Errorf("the leader still has %v", all)
		}
	})
}
