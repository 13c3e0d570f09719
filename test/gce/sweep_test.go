// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/api/iterator"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// testLabel is on every instance, disk and image of these tests. Its value is the name of the test's cluster.
const testLabel = "holdfast_acceptance_test"

// The default of sweepAge exceeds the timeout of a run, so that a sweep does not disturb one.
var sweepAge = flag.Duration("age", 4*time.Hour, "the minimum age of what TestSweep deletes in a real project")

// TestSweep removes what killed runs left in the project. In an emulated project, it checks what is removed.
func TestSweep(t *testing.T) {
	t.Parallel() // it runs no machines
	c := newCloud(t, records(emulator.Config{}))
	if os.Getenv(projectVariable) != "" {
		t.Log("removed:", c.sweep("", time.Now().Add(-*sweepAge)))
		return
	}
	c.made("acc-x", "acc-x")
	c.made("acc-y", "acc-y")
	c.made("acc-ounting", "") // only the name resembles a test's
	if gone := c.sweep("", time.Now().Add(-*sweepAge)); len(gone) > 0 {
		t.Errorf("removed from a running test: %v", gone)
	}
	for _, tc := range []struct{ only, gone string }{{"acc-x", "acc-x"}, {"", "acc-y"}} {
		want := strings.Split(strings.ReplaceAll("address holdfast-N-a,disk N-a-data-1,firewall rule holdfast-N-nodes,image N-base-1,instance N-a", "N", tc.gone), ",")
		if diff := cmp.Diff(want, c.sweep(tc.only, time.Now().Add(time.Minute))); diff != "" {
			t.Errorf("removed: %s", diff)
		}
	}
	for name, want := range map[string]int{"acc-x": 0, "acc-y": 0, "acc-ounting": 4} {
		if c.name = name; len(c.left()) != want {
			t.Errorf("remaining resources of %s: %v", name, c.left())
		}
	}
}

// made creates one resource of each kind for a protected cluster, with testLabel unless test is empty.
func (c *cloud) made(name, test string) {
	c.t.Helper()
	ctx, zone, labels := c.t.Context(), c.zones["a"], map[string]string{"holdfast-name": name, "holdfast-cluster": name + "-id"}
	if test != "" {
		labels[testLabel] = test
	}
	description := "holdfast-cluster: " + name + "-id\nmore"
	link := "projects/" + c.project + "/zones/" + zone
	c.done(c.firewalls.Insert(ctx, &computepb.InsertFirewallRequest{Project: c.project, FirewallResource: &computepb.Firewall{Name: new("holdfast-" + name + "-nodes"), Description: &description,
		Network: new("projects/" + c.project + "/global/networks/default"), Allowed: []*computepb.Allowed{{IPProtocol: new("tcp")}}}}))
	c.done(c.disks.Insert(ctx, &computepb.InsertDiskRequest{Project: c.project, Zone: zone,
		DiskResource: &computepb.Disk{Name: new(name + "-a-data-1"), SizeGb: new(int64(10)), Labels: labels}}))
	c.done(c.instances.Insert(ctx, &computepb.InsertInstanceRequest{Project: c.project, Zone: zone, InstanceResource: &computepb.Instance{
		Name: new(name + "-a"), MachineType: new(link + "/machineTypes/n2-standard-4"), Labels: labels, DeletionProtection: new(true),
		Disks: []*computepb.AttachedDisk{
			{Boot: new(true), AutoDelete: new(true), InitializeParams: &computepb.AttachedDiskInitializeParams{SourceImage: new("projects/debian-cloud/global/images/family/debian-12")}},
			{Source: new(link + "/disks/" + name + "-a-data-1")},
		},
		NetworkInterfaces: []*computepb.NetworkInterface{{Network: new("projects/" + c.project + "/global/networks/default")}},
	}}))
	c.done(c.addresses.Insert(ctx, &computepb.InsertAddressRequest{Project: c.project, Region: zone[:strings.LastIndex(zone, "-")],
		AddressResource: &computepb.Address{Name: new("holdfast-" + name + "-a"), AddressType: new("INTERNAL"), Description: &description}}))
	c.done(c.images.Insert(ctx, &computepb.InsertImageRequest{Project: c.project, ImageResource: &computepb.Image{Name: new(name + "-base-1"),
		SourceDisk: new(link + "/disks/" + name + "-a-data-1"), Labels: labels}, ForceCreate: new(true)}))
}

// sweep removes the resources that have testLabel and were created before a time, and returns their names. If the parameter
// only is not empty, the label must have that value. Firewall rules and addresses have no labels: they are removed if their
// description has the cluster ID of such a resource. Disks are deleted after those, so that an interrupted sweep finds that
// ID again.
func (c *cloud) sweep(only string, before time.Time) (gone []string) {
	c.t.Helper()
	ctx := context.WithoutCancel(c.t.Context()) // it also runs as a cleanup
	clusters := map[string]bool{}
	doomed := func(labels map[string]string, created string) bool {
		at, err := time.Parse(time.RFC3339, created)
		test := labels[testLabel]
		if err != nil || !at.Before(before) || !strings.HasPrefix(test, namePrefix) || only != "" && test != only {
			return false
		}
		if id := labels["holdfast-cluster"]; id != "" {
			clusters["holdfast-cluster: "+id] = true
		}
		return true
	}
	owned := func(description string) bool {
		line, _, _ := strings.Cut(description, "\n")
		return clusters[line]
	}
	// A failure does not stop the sweep: whatever remains costs money.
	done := func(op *compute.Operation, err error) {
		if err = finished(ctx, op, err); err != nil {
			c.t.Error(err)
		}
	}
	for _, pair := range rows(c.t, c.instances.AggregatedList(ctx, &computepb.AggregatedListInstancesRequest{Project: c.project}).Next) {
		for _, i := range pair.Value.GetInstances() {
			if !doomed(i.GetLabels(), i.GetCreationTimestamp()) {
				continue
			}
			gone = append(gone, "instance "+i.GetName())
			if i.GetDeletionProtection() {
				done(c.instances.SetDeletionProtection(ctx, &computepb.SetDeletionProtectionInstanceRequest{Project: c.project, Zone: path.Base(i.GetZone()), Resource: i.GetName(), DeletionProtection: new(false)}))
			}
			done(c.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: c.project, Zone: path.Base(i.GetZone()), Instance: i.GetName()}))
		}
	}
	var disks []*computepb.Disk
	for _, pair := range rows(c.t, c.disks.AggregatedList(ctx, &computepb.AggregatedListDisksRequest{Project: c.project}).Next) {
		for _, d := range pair.Value.GetDisks() {
			if doomed(d.GetLabels(), d.GetCreationTimestamp()) {
				disks = append(disks, d)
			}
		}
	}
	for _, f := range rows(c.t, c.firewalls.List(ctx, &computepb.ListFirewallsRequest{Project: c.project}).Next) {
		if owned(f.GetDescription()) {
			gone = append(gone, "firewall rule "+f.GetName())
			done(c.firewalls.Delete(ctx, &computepb.DeleteFirewallRequest{Project: c.project, Firewall: f.GetName()}))
		}
	}
	for _, pair := range rows(c.t, c.addresses.AggregatedList(ctx, &computepb.AggregatedListAddressesRequest{Project: c.project}).Next) {
		for _, a := range pair.Value.GetAddresses() {
			if owned(a.GetDescription()) {
				gone = append(gone, "address "+a.GetName())
				done(c.addresses.Delete(ctx, &computepb.DeleteAddressRequest{Project: c.project, Region: path.Base(a.GetRegion()), Address: a.GetName()}))
			}
		}
	}
	for _, d := range disks {
		gone = append(gone, "disk "+d.GetName())
		done(c.disks.Delete(ctx, &computepb.DeleteDiskRequest{Project: c.project, Zone: path.Base(d.GetZone()), Disk: d.GetName()}))
	}
	for _, i := range rows(c.t, c.images.List(ctx, &computepb.ListImagesRequest{Project: c.project}).Next) {
		if doomed(i.GetLabels(), i.GetCreationTimestamp()) {
			gone = append(gone, "image "+i.GetName())
			done(c.images.Delete(ctx, &computepb.DeleteImageRequest{Project: c.project, Image: i.GetName()}))
		}
	}
	slices.Sort(gone)
	return gone
}

// rows reads an iterator to its end.
func rows[T any](t testing.TB, next func() (T, error)) (all []T) {
	t.Helper()
	for {
		row, err := next()
		if errors.Is(err, iterator.Done) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, row)
	}
}

// label sets the labels of the cluster: testLabel, and a team.
func (c *cloud) label(team string) {
	c.t.Helper()
	c.configure("labels", fmt.Sprintf("{ %s = %q, team = %q }", testLabel, c.name, team))
}
