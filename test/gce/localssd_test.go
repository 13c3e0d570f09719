// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// onLocalSSD puts node b's data on a local SSD. The higher threshold keeps leadership stable on a busy host, because
// each new leader waits another minute before it removes a server.
const onLocalSSD = `
resource "holdfast_cluster" "this" {
  settings = { "storage.wal_failover.unhealthy_op_threshold" = "1s" }
  nodes = { for node, zone in var.zones : node => { zone = zone, data_disk_type = node == "b" ? "local-ssd" : null } }
}
`

// TestLocalSSD checks that a voter on a local SSD loses its data when its machine stops, and becomes a voter again
// automatically, without an apply and without drift. The other servers accept writes meanwhile, and no acknowledged
// write is lost.
func TestLocalSSD(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel() // with TestImage, because this test is idle for a minute
	c := newCloud(t, ofContainers)
	c.zones = map[string]string{"a": "us-central1-a", "b": "us-west2-a", "c": "us-west2-b"}
	c.configure("zones", fmt.Sprintf(`{ a = %q, b = %q, c = %q }`, c.zones["a"], c.zones["b"], c.zones["c"]))
	c.tf.File(t, "local_override.tf", onLocalSSD)
	if out := c.plan(); !strings.Contains(out, "The data of b is lost when its machine stops") {
		t.Errorf("the plan does not warn about local SSDs:\n%s", out)
	}
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)
	if disks := c.ids(); len(disks) != 5 || disks[c.name+"-b-data-1"] != 0 {
		t.Errorf("disks: %v", disks)
	}

	nodes := c.nodes()
	l := drive(t, nodes)
	stays := nodes[slices.IndexFunc(nodes, func(n *node) bool { return n.name == "a" })]
	was := serverOf(t, stays, "b")
	if !was.Voter {
		t.Fatalf("b does not vote: %+v", was)
	}
	c.done(c.instances.Stop(t.Context(), &computepb.StopInstanceRequest{Project: c.project, Zone: c.zones["b"], Instance: c.name + "-b", DiscardLocalSsd: new(true)}))
	l.AwaitProgress(t, "while the machine of b is stopped")
	c.done(c.instances.Start(t.Context(), &computepb.StartInstanceRequest{Project: c.project, Zone: c.zones["b"], Instance: c.name + "-b"}))
	const silence = 5 * time.Minute // the old server is removed after a minute, and the new one must then catch up
	wait.Within(t, silence, "b votes again, as another server", func() bool {
		is := serverOf(t, stays, "b")
		return is.Voter && is.ID != was.ID
	})
	l.NothingLost(t)
	c.tf.RequireEmptyPlan(t)
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.left(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// serverOf returns the raft configuration entry of a node, as another node reports it. The parameter of names the first
// node, and asked is the node that is queried. It returns the zero value if the entry is missing or the request fails.
func serverOf(t *testing.T, asked *node, of string) api.RaftServer {
	t.Helper()
	config, err := asked.api.RaftConfiguration(t.Context(), "")
	if err != nil {
		return api.RaftServer{}
	}
	i := slices.IndexFunc(config.Servers, func(s api.RaftServer) bool { return s.Node == of })
	if i < 0 {
		return api.RaftServer{}
	}
	return config.Servers[i]
}
