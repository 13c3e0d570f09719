// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"
	"testing"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// TestReset checks that servers come back at their reserved addresses, and that a client's machine and the firewall rules are kept.
func TestReset(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), modeltest.Cluster("a", "c")
	cl.Nodes[1].Client = true
	before := c.ensure(p, cl)
	if err := p.Reset(t.Context(), cl, nil); !errors.Is(err, platform.ErrDataRemains) {
		t.Fatalf("with a data disk: %v", err)
	}
	was := c.project()
	c.outOfBand("delete", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: modeltest.Project, Zone: "us-east4-a", Instance: "orders-a", RequestId: id})
	})
	if err := c.google().removeDisk(t.Context(), "us-east4-a", "orders-a-data-1"); err != nil {
		t.Fatal(err)
	}
	if err := p.Reset(t.Context(), cl, nil); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(before, c.ensure(p, cl)); d != "" {
		t.Errorf("machines (-before +after): %s", d)
	}
	c.settled(p, cl)
	if now := c.project(); now.Instances[1].ID != was.Instances[1].ID {
		t.Error("the client's machine was replaced")
	}
	if slices.ContainsFunc(c.Calls(), func(call emulator.Call) bool {
		return call.Method == "compute.firewalls.delete" || call.Method == "compute.addresses.delete"
	}) {
		t.Error("a firewall rule or an address was deleted")
	}
}
