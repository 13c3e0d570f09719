// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// TestClient checks that a client's machine has only a boot disk, and keeps its address when it is recreated.
func TestClient(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p := c.open(func(cfg *model.Config) {
		cfg.Nodes = maps.Clone(cfg.Nodes)
		cfg.Nodes["d"] = machines.Node{Zone: "us-west2-a"}
	})
	cluster := modeltest.Cluster("a", "b", "c")
	cluster.Nodes = append(cluster.Nodes, platform.Node{Name: "d", Client: true})
	made := c.ensure(p, cluster)
	c.settled(p, cluster)
	disks := func() []model.Disk {
		return slices.DeleteFunc(c.project().Disks, func(d model.Disk) bool { return d.Node() != "d" || d.Role() == model.BootRole })
	}
	if left := disks(); len(left) > 0 {
		t.Errorf("the client has the disks %v", left)
	}
	c.outOfBand("delete", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: modeltest.Project, Zone: "us-west2-a", Instance: "orders-d", RequestId: id})
	})
	if again := c.ensure(p, cluster); again["d"].Address != made["d"].Address || !strings.Contains(c.machines()["d"], "RUNNING") {
		t.Errorf("d was at %s, and is at %s: %v", made["d"].Address, again["d"].Address, c.machines())
	}
	if err := p.Remove(t.Context(), modeltest.ClusterID, "", "d", nil); err != nil {
		t.Error(err)
	}
	for _, line := range summary(c.project()) {
		if strings.Contains(line, "node d") {
			t.Errorf("left: %s", line)
		}
	}
}
