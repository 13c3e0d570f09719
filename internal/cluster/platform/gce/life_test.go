// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"strings"
	"testing"
	"time"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// whole is the expected summary of a complete three-node cluster.
var whole = []string{
	"firewall holdfast-orders-nodes: 8300,8501,8300,8501",
	"firewall holdfast-orders-ssh: 22 from 203.0.113.0/24",
	"disk us-east4-a/orders-a: boot of node a, pd-balanced, 10 GB, with orders-a",
	"disk us-east4-a/orders-a-data-1: data-1 of node a, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-a",
	"disk us-east4-a/orders-a-side: side of node a, pd-ssd, 25 GB, with orders-a",
	"disk us-central1-a/orders-b: boot of node b, pd-balanced, 10 GB, with orders-b",
	"disk us-central1-a/orders-b-data-1: data-1 of node b, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-b",
	"disk us-central1-a/orders-b-side: side of node b, pd-ssd, 25 GB, with orders-b",
	"disk us-west2-a/orders-c: boot of node c, pd-balanced, 10 GB, with orders-c",
	"disk us-west2-a/orders-c-data-1: data-1 of node c, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-c",
	"disk us-west2-a/orders-c-side: side of node c, pd-ssd, 25 GB, with orders-c",
	"instance us-east4-a/orders-a: node a, c3-standard-4, RUNNING, disks boot! data-1 side",
	"instance us-central1-a/orders-b: node b, c3-standard-4, RUNNING, disks boot! data-1 side",
	"instance us-west2-a/orders-c: node c, c3-standard-4, RUNNING, disks boot! data-1 side",
	"address us-central1/holdfast-orders-b: of node b in us-central1-a",
	"address us-east4/holdfast-orders-a: of node a in us-east4-a",
	"address us-west2/holdfast-orders-c: of node c in us-west2-a",
}

// A cluster is created and destroyed with only a few calls per node.
func TestLife(t *testing.T) {
	c := newCloud(t, emulator.Config{Delay: 20 * time.Millisecond})
	var asked platform.Cluster
	p := c.openWith(&reached{asked: func(c platform.Cluster) { asked = c }})
	if err := p.Preflight(t.Context(), modeltest.Cluster()); err != nil {
		t.Fatal(err)
	}
	if n := len(c.project().Disks); n != 0 {
		t.Fatalf("the preflight created %d disks", n)
	}
	before := len(c.Calls())
	got := c.ensure(p, modeltest.Cluster())
	calls := c.Calls()[before:]
	if diff := cmp.Diff(whole, summary(c.project())); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{"a", "b", "c"}, sortedKeys(got)); diff != "" {
		t.Error(diff)
	}
	if m := asked.Nodes[0]; m.Stores[0].Match.ByID != "google-data-1" || m.SideDisk.Match.ByID != "google-side" {
		t.Errorf("unexpected devices: %+v", m)
	}
	// Each node needs two disks, an instance and a label and its pinned host keys, each with a request and a wait. The keys
	// take a refused read of the guest attributes, a read of the serial port, and one of the metadata's fingerprint.
	perNode := map[string]int{}
	shared := 0
	for _, call := range calls {
		switch name := call.Name; {
		case call.Scope == "global" || strings.Contains(call.Method, "aggregatedList"):
			shared++
		case strings.Contains(call.Method, "Operations"):
			perNode[call.Scope]++
		default:
			perNode[call.Scope]++
			_ = name
		}
	}
	for zone, n := range perNode {
		if n > 13 {
			t.Errorf("%d calls in %s", n, zone)
		}
	}
	t.Logf("calls: %d in all, %v, %d shared", len(calls), perNode, shared)
	if shared > 22 { // two of them search the empty project by name
		t.Errorf("%d calls in addition to those for nodes", shared)
	}
	c.settled(p, modeltest.Cluster())

	name, id, ok, err := c.open().Adopt(t.Context())
	if name != "orders" || id != modeltest.ClusterID || !ok || err != nil {
		t.Errorf("adopted %s %s %t %v", name, id, ok, err)
	}
	seen, err := c.open().Observe(t.Context())
	if err != nil || len(seen) != 3 || seen["a"].Address != got["a"].Address {
		t.Errorf("observed %v %v", seen, err)
	}

	if err := p.Destroy(t.Context(), modeltest.ClusterID, nil); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string(nil), summary(c.project())); diff != "" {
		t.Error(diff)
	}
	if _, _, ok, err := p.Adopt(t.Context()); ok || err != nil {
		t.Errorf("there is still a cluster: %v", err)
	}
}

// Changes made outside Terraform appear in the plan, and are repaired without losing a disk.
func TestDrift(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	// Another instance temporarily takes the first address of b's subnetwork.
	neighbour := c.neighbour("us-central1-a")
	made := c.ensure(c.open(), modeltest.Cluster())
	neighbour()
	ids := c.ids()
	g := func(call string, f func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error)) {
		t.Helper()
		c.outOfBand(call, f)
	}
	at := func(name string) (string, string) {
		return map[string]string{"a": "us-east4-a", "b": "us-central1-a", "c": "us-west2-a"}[name], "orders-" + name
	}
	for _, tc := range []struct {
		what string
		do   func()
		want string
	}{
		{"stopped", func() {
			g("stop", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
				zone, name := at("a")
				return g.instances.Stop(ctx, &computepb.StopInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: name, RequestId: id})
			})
		}, "node a: start machine orders-a"},
		{"suspended", func() {
			g("suspend", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
				zone, name := at("a")
				return g.instances.Suspend(ctx, &computepb.SuspendInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: name, RequestId: id})
			})
		}, "node a: resume machine orders-a"},
		{"deleted", func() {
			g("delete", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
				zone, name := at("b")
				return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: name, RequestId: id})
			})
		}, "node b: create machine orders-b"},
		{"detached", func() {
			g("detach", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
				zone, name := at("c")
				return g.instances.DetachDisk(ctx, &computepb.DetachDiskInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: name, RequestId: id, DeviceName: "data-1"})
			})
		}, "node c: attach disk orders-c (orders-c-data-1)"},
		{"no longer kept", func() {
			g("auto", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
				zone, name := at("c")
				return g.instances.SetDiskAutoDelete(ctx, &computepb.SetDiskAutoDeleteInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: name, RequestId: id, DeviceName: "side", AutoDelete: true})
			})
		}, "node c: keep disk orders-c (orders-c-side, auto-delete: true → false)"},
		{"a rule deleted", func() {
			g("rule", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
				return g.firewalls.Delete(ctx, &computepb.DeleteFirewallRequest{Project: modeltest.Project, Firewall: "holdfast-orders-nodes", RequestId: id})
			})
		}, "create firewall rule holdfast-orders-nodes"},
	} {
		tc.do()
		pending, err := c.open().Pending(t.Context(), modeltest.Cluster())
		if lines := strings.Join(pending.Lines(), "\n"); err != nil || lines != tc.want {
			t.Errorf("%s: pending %q, %v", tc.what, lines, err)
		}
		p := c.open()
		now := c.ensure(p, modeltest.Cluster())
		c.settled(p, modeltest.Cluster())
		if now["b"].Address != made["b"].Address {
			t.Errorf("%s: node b moved from %s to %s", tc.what, made["b"].Address, now["b"].Address)
		}
	}
	if diff := cmp.Diff(whole, summary(c.project())); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(ids, c.ids()); diff != "" {
		t.Errorf("disks were replaced: %s", diff)
	}
}

// neighbour creates a machine that belongs to no cluster, and returns a function that deletes it.
func (c *cloud) neighbour(zone string) func() {
	c.t.Helper()
	row := &computepb.Instance{Name: new("neighbour"), MachineType: new("zones/" + zone + "/machineTypes/e2-small"),
		Disks:             []*computepb.AttachedDisk{{Boot: new(true), AutoDelete: new(true), InitializeParams: &computepb.AttachedDiskInitializeParams{SourceImage: new(modeltest.Debian)}}},
		NetworkInterfaces: []*computepb.NetworkInterface{{Network: new("global/networks/default")}}}
	c.outOfBand("insert", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.instances.Insert(ctx, &computepb.InsertInstanceRequest{Project: modeltest.Project, Zone: zone, RequestId: id, InstanceResource: row})
	})
	return func() {
		c.outOfBand("delete", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
			return g.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: modeltest.Project, Zone: zone, Instance: "neighbour", RequestId: id})
		})
	}
}

// ids returns the IDs of all data and side disks, by name.
func (c *cloud) ids() map[string]uint64 {
	c.t.Helper()
	out := map[string]uint64{}
	l, err := c.open().client.List(c.t.Context(), "")
	if err != nil {
		c.t.Fatal(err)
	}
	for _, d := range l.Disks {
		if d.Role() != model.BootRole {
			out[d.Name] = d.ID
		}
	}
	return out
}
