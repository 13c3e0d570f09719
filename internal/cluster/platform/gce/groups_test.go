// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"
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

// TestGroupsFollowReplacements checks that each replaced server is back in its group before the next one is deleted.
func TestGroupsFollowReplacements(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	backends := model.Group{Zone: "us-east4-a", Name: "backends"}
	grouped := func(c *model.Config) {
		c.Nodes = map[string]machines.Node{"a": {Zone: backends.Zone}, "b": {Zone: backends.Zone}, "c": {Zone: "us-west2-a"}, "app": {Zone: backends.Zone}}
		c.InstanceGroups = []string{"https://www.googleapis.com/compute/v1/projects/" + modeltest.Project + "/zones/us-east4-a/instanceGroups/backends"}
	}
	p, cl := c.open(grouped), modeltest.Cluster()
	cl.Nodes = append(cl.Nodes, platform.Node{Name: "app", Client: true})
	if _, err := ensureAll(t.Context(), p, cl, nil); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("without the group: %v", err)
	}
	c.outOfBand("create group", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.groups.Insert(ctx, &computepb.InsertInstanceGroupRequest{Project: modeltest.Project, Zone: backends.Zone, RequestId: id,
			InstanceGroupResource: &computepb.InstanceGroup{Name: &backends.Name}})
	})
	if pending, err := p.Pending(t.Context(), cl); !slices.Contains(pending.Lines(), "node b: join instance group backends") {
		t.Errorf("the plan is %q, %v", pending.Lines(), err)
	}
	c.ensure(p, cl)
	complete := func(platform.Stop) error {
		members, err := p.client.ListMembers(t.Context(), map[string]model.Group{backends.Zone: backends}, nil)
		if diff := cmp.Diff([]string{"orders-a", "orders-b"}, members[backends]); diff != "" {
			t.Error(diff)
		}
		return err
	}
	p = c.open(grouped, func(c *model.Config) { c.BootDisk = "pd-ssd" })
	if _, err := ensureAll(t.Context(), p, cl, complete); err != nil {
		t.Fatal(err)
	}
	c.settled(p, cl)
}

func TestSourceRules(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(modeltest.WithSources), modeltest.Cluster("a")
	c.ensure(p, cl)
	c.settled(p, cl)
	rules := func() (all []string) {
		for _, f := range c.project().Firewalls {
			all = append(all, strings.Join(slices.Concat([]string{strings.TrimPrefix(f.Name, "holdfast-orders-")}, f.Protocols, []string{traffic(f)}, f.SourceTags), " "))
		}
		return all
	}
	own := []string{"nodes tcp udp 8300,8501,8300,8501 holdfast-orders", "ssh tcp 22 from 203.0.113.0/24"}
	if diff := cmp.Diff([]string{"clients tcp 8501,8502 from 10.1.0.0/16 api web", "dns tcp udp 8600,8600 resolver", "health tcp 8502 from 130.211.0.0/22,35.191.0.0/16",
		own[0], "other-dc tcp 8501 from 10.2.0.0/16", own[1]}, rules()); diff != "" {
		t.Error(diff)
	}
	found, err := p.Find(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if m := found.Machines; !cmp.Equal(m.Clients, p.cfg.Clients) || !cmp.Equal(m.DNS, p.cfg.DNS) || !cmp.Equal(m.SSHRanges, p.cfg.SSHRanges) {
		t.Errorf("an import reads %+v", m)
	}

	c.outOfBand("open up", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		const name = "holdfast-orders-clients"
		return g.firewalls.Patch(ctx, &computepb.PatchFirewallRequest{Project: modeltest.Project, Firewall: name, RequestId: id,
			FirewallResource: &computepb.Firewall{Name: new(name), SourceRanges: []string{"0.0.0.0/0"}}})
	})
	pending, err := p.Pending(t.Context(), cl)
	if diff := cmp.Diff([]string{"change firewall rule holdfast-orders-clients (source ranges: 0.0.0.0/0 → 10.1.0.0/16)"}, pending.Lines()); diff != "" {
		t.Error(diff, err)
	}
	c.ensure(c.open(), cl)
	if diff := cmp.Diff(own, rules()); diff != "" {
		t.Error(diff)
	}
}

func TestSourcesAndGroupsAreValidated(t *testing.T) {
	for want, change := range map[error]func(*model.Config){
		model.ErrRange4:      func(c *model.Config) { c.Clients.Ranges = []string{"2001:db8::/32"} },
		model.ErrTagsAccount: func(c *model.Config) { c.ByServiceAccount = true },
		model.ErrNoDNS:       func(c *model.Config) { c.DNSPort = 0 },
		model.ErrGroupPath:   func(c *model.Config) { c.InstanceGroups = []string{"projects/other/zones/us-east4-a/instanceGroups/g"} },
		model.ErrGroupZone: func(c *model.Config) {
			c.InstanceGroups = []string{"zones/us-east4-a/instanceGroups/g", "zones/us-east4-a/instanceGroups/h"}
		},
	} {
		cfg := modeltest.Config()
		modeltest.WithSources(&cfg)
		change(&cfg)
		if _, err := New(cfg); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
