// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"errors"
	"fmt"
	"testing"
	"time"

	consul "github.com/hashicorp/consul/api"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestAgent queries the agent endpoints that clients call at startup.
func TestAgent(t *testing.T) {
	c := start(t)
	at := c.Follower("default")
	agent := client(t, c, at).Agent()
	self := must(agent.Self())(t)
	if config := self["Config"]; config["NodeName"] != at || config["NodeID"] != "node-"+at || config["Datacenter"] != "dc1" || config["Server"] != true || config["Version"] != "1.22.0" {
		t.Errorf("%+v", config)
	}
	if s := self["Stats"]["raft"].(map[string]any); s["state"] != "Follower" || s["num_peers"] != "2" {
		t.Errorf("%+v", s)
	}
	if name := must(agent.NodeName())(t); name != at {
		t.Errorf("node %s reports the name %s", at, name)
	}
	if host := must(agent.Host())(t); host["Memory"].(map[string]any)["total"].(float64) < 1<<20 || host["Errors"] != nil {
		t.Errorf("%+v", host)
	}
	if all := must(agent.Members(false))(t); len(all) != 3 || all[0].Status != 1 {
		t.Errorf("%+v", all)
	}
}

// TestCatalog uses a blocking query on a follower to observe a server's failure, and then checks that the server
// becomes healthy after a restart.
func TestCatalog(t *testing.T) {
	c := start(t)
	leader, at := c.Leader("default"), c.Follower("default")
	api := client(t, c, at)
	cluster.Eventually(t, "all servers to register in the catalog", func() error {
		nodes, _, err := api.Catalog().Nodes(&consul.QueryOptions{Datacenter: "dc1"})
		if err != nil || len(nodes) != 3 {
			return fmt.Errorf("%d nodes, %w", len(nodes), err)
		}
		for _, n := range nodes {
			if n.ID != "node-"+n.Node || n.Address != "127.0.0.1" || n.Meta["consul-version"] != "1.22.0" {
				return fmt.Errorf("%+v", n)
			}
		}
		return nil
	})
	checks, meta, err := api.Health().Node(leader, nil)
	if err != nil || len(checks) != 1 || checks[0].CheckID != "serfHealth" || checks[0].Status != consul.HealthPassing {
		t.Fatalf("%+v, %v", checks, err)
	}
	health := must(api.Operator().AutopilotServerHealth(nil))(t)
	if !health.Healthy || health.FailureTolerance != 1 || len(health.Servers) != 3 {
		t.Errorf("%+v", health)
	}
	c.Kill(leader)
	for deadline := time.Now().Add(40 * time.Second); checks[0].Status != consul.HealthCritical; {
		if time.Now().After(deadline) {
			t.Fatalf("%s was killed, but its checks are %+v", leader, checks)
		}
		if checks, meta, err = api.Health().Node(leader, &consul.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: 30 * time.Second}); err != nil {
			t.Fatal(err)
		}
	}
	if health := must(api.Operator().AutopilotServerHealth(nil))(t); health.Healthy || health.FailureTolerance != 0 {
		t.Errorf("without %s: %+v", leader, health)
	}
	if found, _, err := api.Health().Service("consul", "", true, nil); err != nil || len(found) != 2 {
		t.Errorf("%d servers pass, %v", len(found), err)
	}
	c.Start(leader)
	cluster.Eventually(t, "the restarted server to become healthy", func() error {
		checks, _, err := api.Health().Node(leader, &consul.QueryOptions{AllowStale: true})
		if err == nil && checks[0].Status != consul.HealthPassing {
			err = errors.New(checks[0].Output)
		}
		return err
	})
}
