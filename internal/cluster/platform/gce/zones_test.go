// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"strings"
	"testing"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// A zone outage does not affect a cluster without resources in that zone. Without partial lists, every step of
// this test fails.
func TestOtherZoneOut(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.SetOut("us-west2-b", true)
	p := c.open()
	c.ensure(p, modeltest.Cluster())
	c.settled(p, modeltest.Cluster())
	if seen, err := p.Observe(t.Context()); err != nil || len(seen) != 3 {
		t.Errorf("observed %v, %v", seen, err)
	}
	if err := p.Destroy(t.Context(), modeltest.ClusterID, nil); err != nil {
		t.Error(err)
	}
	if left := summary(c.project()); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// During a zone outage, the cluster's resources in that zone are reported and left unchanged, and the others are
// repaired.
func TestOwnZoneOut(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	made := c.ensure(c.open(), modeltest.Cluster())
	ids := c.ids()
	c.outOfBand("delete", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: modeltest.Project, Zone: "us-central1-a", Instance: "orders-b", RequestId: id})
	})
	c.SetOut("us-east4-a", true)
	p := c.open()
	if seen, err := p.Observe(t.Context()); err != nil || seen["a"].Address != made["a"].Address || len(seen["a"].Stores) > 0 || len(seen["c"].Stores) == 0 {
		t.Errorf("observed %v, %v", seen, err)
	}
	pending, err := p.Pending(t.Context(), modeltest.Cluster())
	failed, _ := errors.AsType[platform.NodeError](err)
	if diff := cmp.Diff(platform.Pending{"b": {{Text: "create machine orders-b", Impact: platform.Creates, Machine: "orders-b"}}}, pending); diff != "" || !errors.Is(err, model.ErrZoneUnresponsive) || failed.Node != "a" {
		t.Errorf("%v; %s", err, diff)
	}
	if _, err := p.Find(t.Context()); !errors.Is(err, model.ErrZoneUnresponsive) {
		t.Errorf("import of a partly visible cluster: %v", err)
	}
	if _, err := p.Ensure(t.Context(), modeltest.Cluster(), nil); !errors.Is(err, model.ErrZoneUnresponsive) || !strings.Contains(c.machines()["b"], "RUNNING") {
		t.Errorf("%v; machines %v", err, c.machines())
	}
	elsewhere := c.open(func(cfg *model.Config) { cfg.Nodes["a"] = machines.Node{Zone: "us-east4-b"} })
	if _, err := elsewhere.Ensure(t.Context(), modeltest.Cluster(), nil); !errors.Is(err, model.ErrZoneUnresponsive) {
		t.Errorf("moving a hidden node to another zone: %v", err)
	}
	for what, remove := range map[string]func() error{
		"the cluster": func() error { return p.Destroy(t.Context(), modeltest.ClusterID, nil) },
		"the node":    func() error { return p.Remove(t.Context(), modeltest.ClusterID, "", "a", nil) },
	} {
		if err := remove(); !errors.Is(err, model.ErrZoneUnresponsive) {
			t.Errorf("%s: %v", what, err)
		}
	}
	c.SetOut("us-east4-a", false)
	c.settled(p, modeltest.Cluster())
	if diff := cmp.Diff(ids, c.ids()); diff != "" {
		t.Error(diff)
	}
}
