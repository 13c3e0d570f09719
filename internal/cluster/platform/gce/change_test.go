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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// machines returns the type, status and address of each node's machine.
func (c *cloud) machines() map[string]string {
	c.t.Helper()
	out := map[string]string{}
	for _, i := range c.project().Instances {
		out[i.Node()] = i.MachineType + " " + i.Status + " " + i.Address
	}
	return out
}

// A change to another series replaces the machines one at a time, keeping their disks and addresses. Google would
// reject a plan that only set the type.
func TestAnotherSeries(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	of := func(kind string) func(*model.Config) {
		return func(cfg *model.Config) { cfg.MachineType, cfg.Stores = kind, []machines.Disk{{Type: "pd-ssd"}} }
	}
	c.ensure(c.open(of("n2-standard-4")), modeltest.Cluster())
	ids, before := c.ids(), c.machines()
	var asked []string
	_, err := ensureAll(t.Context(), c.open(of("c3-standard-4")), modeltest.Cluster(), func(s platform.Stop) error {
		asked = append(asked, s.Node)
		for node, m := range c.machines() {
			if !strings.Contains(m, " RUNNING ") {
				t.Errorf("%s is replaced while node %s is %s", s.Node, node, m)
			}
		}
		return nil
	})
	if err != nil || !slices.Equal(asked, []string{"a", "b", "c"}) {
		t.Errorf("replaced %v, %v", asked, err)
	}
	for node, m := range before {
		before[node] = strings.Replace(m, "n2-", "c3-", 1)
	}
	if diff := cmp.Diff(before, c.machines()) + cmp.Diff(ids, c.ids()); diff != "" {
		t.Error(diff)
	}
}

// If a change is rejected after the machine was stopped or deleted, the machine runs again unchanged. Without rollBack,
// it stays TERMINATED or deleted.
func TestRefusedChange(t *testing.T) {
	no := &emulator.HTTPError{Status: 400, Reason: "invalid", Message: "No."}
	larger := func(cfg *model.Config) { cfg.MachineType = "c3-standard-8" }
	other := func(cfg *model.Config) { cfg.Image = "projects/debian-cloud/global/images/family/debian-13" }
	for _, tc := range []struct {
		name   string
		change func(*model.Config)
		fault  emulator.Fault
		want   error
	}{
		{"the type", larger, emulator.Fault{Method: "compute.instances.setMachineType", HTTP: no}, model.ErrInvalid},
		{"the start, for lack of capacity", larger,
			emulator.Fault{Method: "compute.instances.start", Call: 1, Operation: emulator.ZoneExhausted(modeltest.Project, "us-east4-a", "c3-standard-8", nil)}, model.ErrExhausted},
		{"the new machine", other, emulator.Fault{Method: "compute.instances.insert", Call: 1, HTTP: no}, model.ErrInvalid},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCloud(t, emulator.Config{})
			c.ensure(c.open(), modeltest.Cluster("a"))
			ids, before := c.ids(), c.machines()
			c.Inject(tc.fault)
			if _, err := ensureAll(t.Context(), c.open(tc.change), modeltest.Cluster("a"), nil); !errors.Is(err, tc.want) {
				t.Errorf("%v, want %v", err, tc.want)
			}
			if diff := cmp.Diff(before, c.machines()) + cmp.Diff(ids, c.ids()); diff != "" {
				t.Error(diff)
			}
			c.ClearFaults()
			c.settled(c.open(), modeltest.Cluster("a"))
			c.ensure(c.open(tc.change), modeltest.Cluster("a"))
		})
	}
}

// A machine that was already stopped is also started after a rejected change.
func TestRefusedWhileStopped(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.ensure(c.open(), modeltest.Cluster("a"))
	before := c.machines()
	c.outOfBand("stop", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.instances.Stop(ctx, &computepb.StopInstanceRequest{Project: modeltest.Project, Zone: "us-east4-a", Instance: "orders-a", RequestId: id})
	})
	c.Inject(emulator.Fault{Method: "compute.instances.setMachineType", HTTP: &emulator.HTTPError{Status: 400, Reason: "invalid", Message: "No."}})
	if _, err := c.open(func(cfg *model.Config) { cfg.MachineType = "c3-standard-8" }).Ensure(t.Context(), modeltest.Cluster("a"), nil); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("%v", err)
	}
	if diff := cmp.Diff(before, c.machines()); diff != "" {
		t.Error(diff)
	}
}

// Both plan and apply reject an impossible change before the machine is stopped. Without the checks in feasibility.go,
// neither detects it.
func TestImpossibleChange(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*model.Config)
		want   error
	}{
		{"a type that the zone does not have", func(cfg *model.Config) { cfg.MachineType = "c3-standard-5" }, errMachineType},
		{"a series that does not support the disks", func(cfg *model.Config) { cfg.MachineType = "c4-standard-4" }, hardware.ErrDiskUnsupported},
		{"a missing image", func(cfg *model.Config) { cfg.Image = "projects/debian-cloud/global/images/family/debian-99" }, model.ErrNotFound},
		{"another CPU architecture", func(cfg *model.Config) { cfg.Image = "projects/debian-cloud/global/images/family/debian-13-arm64" }, errArch},
		{"more vCPUs than the quota allows", func(cfg *model.Config) { cfg.MachineType = "c3-standard-88" }, model.ErrQuota},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCloud(t, emulator.Config{})
			c.ensure(c.open(), modeltest.Cluster("a"))
			p := c.open(tc.change)
			if _, err := p.Pending(t.Context(), modeltest.Cluster("a")); !errors.Is(err, tc.want) {
				t.Errorf("the plan: %v, want %v", err, tc.want)
			}
			if _, err := p.Stops(t.Context(), modeltest.Cluster("a"), nil); !errors.Is(err, tc.want) {
				t.Errorf("the apply: %v, want %v", err, tc.want)
			}
			for _, call := range c.Calls() {
				if call.Method == "compute.instances.stop" || call.Method == "compute.instances.delete" {
					t.Errorf("it called %s", call.Method)
				}
			}
		})
	}
}

// A node whose zone never had capacity for its machine can move to another zone, and gets new disks there. Unless the
// blank disks in the old zone are deleted, the move is refused.
func TestZoneWithoutCapacity(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a")
	cl.Ownership = &platform.Ownership{OwnerID: "word", Revision: 1}
	c.SetExhausted("us-east4-a", true)
	if _, err := ensureAll(t.Context(), c.open(), cl, nil); !errors.Is(err, model.ErrExhausted) {
		t.Fatal(err)
	}
	other := c.open(func(cfg *model.Config) { cfg.Nodes = map[string]machines.Node{"a": {Zone: "us-central1-a"}} })
	c.ensure(other, cl)
	c.settled(other, cl)
	for _, d := range c.project().Disks {
		if d.Zone != "us-central1-a" {
			t.Errorf("disk %s stayed in %s", d.Name, d.Zone)
		}
	}
}

// A new type and a smaller size leave existing disks alone, and apply to the disks of a new server.
func TestDiskTypeChangesByServer(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	of := func(kind string) *Platform {
		return c.open(func(cfg *model.Config) { cfg.Stores = []machines.Disk{{Type: kind}} })
	}
	two := modeltest.Cluster()
	two.Nodes = two.Nodes[:2]
	c.ensure(of("pd-balanced"), two)

	three := modeltest.Cluster()
	three.Stores[0].SizeBytes = 50 * model.GiB
	c.ensure(of("pd-ssd"), three)
	c.settled(of("pd-ssd"), three)
	got := map[string]string{}
	for _, d := range c.project().Disks {
		if d.Role() == model.DataRole(0) {
			got[d.Node()] = model.KindText(d.Kind, d.SizeGB)
		}
	}
	want := map[string]string{"a": "pd-balanced, 100 GB", "b": "pd-balanced, 100 GB", "c": "pd-ssd, 50 GB"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	notices := append(of("pd-ssd").Notices(t.Context(), three, nil), of("pd-ssd").StandingNotices(t.Context(), three)...)
	if len(notices) != 2 || notices[0].Why != notices[1].Why || !strings.HasSuffix(notices[0].Why, "to orders-a-data-1 (pd-balanced), orders-b-data-1 (pd-balanced)") {
		t.Errorf("got %v, want a warning about a and b in plans with and without changes", notices)
	}
}
