// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// TestClient checks that a client's machine has only a boot disk, and keeps its address when it is recreated.
func TestClient(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p := c.open(func(cfg *Config) {
		cfg.Nodes = maps.Clone(cfg.Nodes)
		cfg.Nodes["d"] = Node{Zone: "us-west2-a"}
	})
	cluster := testCluster("a", "b", "c")
	cluster.Nodes = append(cluster.Nodes, platform.Node{Name: "d", Client: true})
	made := c.ensure(p, cluster)
	c.settled(p, cluster)
	disks := func() []disk {
		return slices.DeleteFunc(c.project().disks, func(d disk) bool { return d.node() != "d" || d.role() == bootRole })
	}
	if left := disks(); len(left) > 0 {
		t.Errorf("the client has the disks %v", left)
	}
	c.outOfBand("delete", func(g *google, ctx context.Context, id *string) (*compute.Operation, error) {
		return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: testProject, Zone: "us-west2-a", Instance: "orders-d", RequestId: id})
	})
	if again := c.ensure(p, cluster); again["d"].Address != made["d"].Address || !strings.Contains(c.machines()["d"], "RUNNING") {
		t.Errorf("d was at %s, and is at %s: %v", made["d"].Address, again["d"].Address, c.machines())
	}
	if err := p.Remove(t.Context(), testID, "d", nil); err != nil {
		t.Error(err)
	}
	for _, line := range summary(c.project()) {
		if strings.Contains(line, "node d") {
			t.Errorf("left: %s", line)
		}
	}
}
