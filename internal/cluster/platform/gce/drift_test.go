// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"slices"
	"testing"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// TestDriftIsRepaired changes resources through the API. The plan shows attribute, actual and wanted value, and an apply repairs them.
func TestDriftIsRepaired(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), modeltest.Cluster("a")
	c.ensure(p, cl)
	const zone, machine = "us-east4-a", "orders-a"
	type change = func(*google, context.Context, *string) (*computeapi.Operation, error)
	patch := func(rule string, row *computepb.Firewall) change {
		row.Name = new("holdfast-orders-" + rule)
		return func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
			return g.firewalls.Patch(ctx, &computepb.PatchFirewallRequest{Project: modeltest.Project, Firewall: row.GetName(), RequestId: id, FirewallResource: row})
		}
	}
	for _, do := range []change{
		patch("nodes", &computepb.Firewall{SourceTags: []string{"web"}, Allowed: []*computepb.Allowed{{IPProtocol: new("udp"), Ports: []string{"8300", "8501"}}}}),
		patch("ssh", &computepb.Firewall{SourceTags: []string{"bastion"}}),
		func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
			return g.instances.SetScheduling(ctx, &computepb.SetSchedulingInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: machine, RequestId: id,
				SchedulingResource: &computepb.Scheduling{AutomaticRestart: new(false)}})
		},
		func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
			return g.instances.SetDiskAutoDelete(ctx, &computepb.SetDiskAutoDeleteInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: machine, RequestId: id, DeviceName: model.BootRole})
		},
	} {
		c.outOfBand("change", do)
	}
	repaired := func(p *Platform, steps ...string) {
		t.Helper()
		pending, err := p.Pending(t.Context(), cl)
		for _, want := range steps {
			if !slices.Contains(pending.Lines(), want) {
				t.Errorf("the plan lacks %q: %q, %v", want, pending.Lines(), err)
			}
		}
		c.ensure(p, cl)
		c.settled(p, cl)
	}
	repaired(c.open(func(c *model.Config) { c.Scopes, c.BootSizeGB = []string{model.DefaultScope + ".read-only"}, 20 }),
		"change firewall rule holdfast-orders-nodes (protocols: udp → tcp, udp; source tags: web → holdfast-orders)",
		"change firewall rule holdfast-orders-ssh (source tags: bastion → (none))",
		"node a: set scheduling orders-a (automatic restart: false → true)",
		"node a: set auto-delete orders-a (boot disk: false → true)",
		"node a: grow disk orders-a (10 → 20 GB)",
		"node a: set service account orders-a (scopes: "+model.DefaultScope+" → "+model.DefaultScope+".read-only)")
	repaired(c.open(func(c *model.Config) { c.BootDisk = "pd-ssd" }), "node a: delete machine orders-a (boot disk type: pd-balanced → pd-ssd)")
}
