// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"
	"testing"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func TestLoss(t *testing.T) {
	servers := func(o *observed) {
		for _, node := range []string{"a", "b"} {
			remove(o, "instance", []string{node})
			remove(o, "disk", []string{node, "data-1"})
			remove(o, "disk", []string{node, "side"})
		}
	}
	for name, tc := range map[string]struct {
		local  []string
		damage func(*observed)
		want   *platform.Loss
	}{
		"healthy":               {damage: func(*observed) {}},
		"one data disk is left": {damage: func(o *observed) { o.instances, o.disks = nil, o.disks[:1] }},
		"a local SSD is left":   {local: []string{"b"}, damage: func(o *observed) { o.disks = nil }},
		"a zone is out":         {damage: func(o *observed) { servers(o); hide(o, []string{"us-east4-a"}) }},
		"everything":            {damage: func(o *observed) { o.instances, o.disks = nil, nil }, want: &platform.Loss{}},
		"all servers":           {damage: servers, want: &platform.Loss{Clients: []string{"c"}}},
		"a side disk is left":   {damage: func(o *observed) { o.instances, o.disks = nil, o.disks[1:2] }, want: &platform.Loss{Remains: []string{"disk orders-a-side"}}},
	} {
		cfg, c := testConfig().withDefaults(), testCluster()
		c.Nodes[2].Client = true
		setLocal(&cfg, tc.local)
		have := made(cfg, c)
		tc.damage(&have)
		got, _ := have.loss("orders", testID)
		if d := cmp.Diff(tc.want, got); d != "" {
			t.Errorf("%s (-want +got): %s", name, d)
		}
	}
}

// TestReset checks that servers come back at their reserved addresses, and that a client's machine and the firewall rules are kept.
func TestReset(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), testCluster("a", "c")
	cl.Nodes[1].Client = true
	before := c.ensure(p, cl)
	if err := p.Reset(t.Context(), cl, nil); !errors.Is(err, platform.ErrDataRemains) {
		t.Fatalf("with a data disk: %v", err)
	}
	was := c.project()
	c.outOfBand("delete", func(g *google, ctx context.Context, id *string) (*compute.Operation, error) {
		return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: testProject, Zone: "us-east4-a", Instance: "orders-a", RequestId: id})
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
	if now := c.project(); now.instances[1].id != was.instances[1].id {
		t.Error("the client's machine was replaced")
	}
	if slices.ContainsFunc(c.Calls(), func(call emulator.Call) bool {
		return call.Method == "compute.firewalls.delete" || call.Method == "compute.addresses.delete"
	}) {
		t.Error("a firewall rule or an address was deleted")
	}
}
