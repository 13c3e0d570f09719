// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestCloudOf converts a configuration to machines and back. An import must reproduce the configuration without adding
// defaults.
func TestCloudOf(t *testing.T) {
	for name, tc := range map[string]struct{ o, back config.GCE }{
		"minimal": {o: config.GCE{Network: new("default"), MachineType: new("n2-standard-4"), Image: config.Image, User: config.User}},
		"complete": {o: config.GCE{Network: new("backend"), MachineType: new("n2-standard-4"), Image: "projects/p/global/images/i", BootDiskType: new("pd-ssd"),
			ServiceAccount: new("a@p.iam.gserviceaccount.com"), Labels: map[string]string{"team": "orders"}, Tags: []string{"db"}, External: true,
			User: "admin", OSLogin: new(true), SSHRanges: []string{"203.0.113.7/32"}, ByServiceAccount: true}},
		"empty collections become null": {
			o:    config.GCE{Network: new("default"), MachineType: new("n2-standard-4"), Image: config.Image, User: config.User, Labels: map[string]string{}, Tags: []string{}},
			back: config.GCE{Network: new("default"), MachineType: new("n2-standard-4"), Image: config.Image, User: config.User}},
		"a network path becomes its name": {
			o:    config.GCE{Network: new("projects/acme-prod/global/networks/backend"), MachineType: new("n2-standard-4"), Image: config.Image, User: config.User},
			back: config.GCE{Network: new("backend"), MachineType: new("n2-standard-4"), Image: config.Image, User: config.User}},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.back.User == "" {
				tc.back = tc.o
			}
			tc.back.Project = "acme-prod"
			m := tc.o.Machines(map[string]config.Node{"a": {Zone: new("us-east4-a")}, "b": {Zone: new("us-west2-b")}}, []config.Store{{}}, config.Disk{})
			for node, n := range m.Nodes { // the project reports a type for each machine
				n.MachineType = m.MachineType
				m.Nodes[node] = n
			}
			if diff := cmp.Diff(tc.back, cloudOf("acme-prod", *m)); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

// A disk that specifies only its size has the default type, and is imported without a type.
func TestDiskOf(t *testing.T) {
	for _, o := range []config.Disk{
		{SizeGB: 100},
		{SizeGB: 100, Type: new("hyperdisk-balanced"), IOPS: new(int64(4000)), Throughput: new(int64(200))},
	} {
		if diff := cmp.Diff(o, config.DiskOf(100, o.Kind())); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
	}
}

// New platform steps replace the previous ones and come first. The agent's operations are kept.
func TestPendingOfANode(t *testing.T) {
	n := effectiveNode{Pending: []string{"gce: stop machine x", "disks: grow the ext4 of /dev/sdb from 10G to 12G"}}
	want := []string{"gce: start machine orders-b", "disks: grow the ext4 of /dev/sdb from 10G to 12G"}
	if diff := cmp.Diff(want, n.withPlatformSteps([]string{"gce: start machine orders-b"}).Pending); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if n.Pending[0] != "gce: stop machine x" {
		t.Error("with modified the original slice")
	}
}

// planning is a fake platform that reports pending steps.
type planning struct {
	clustertest.Platform
	pending platform.Pending
	err     error
}

func (p *planning) Pending(context.Context, platform.Cluster) (platform.Pending, error) {
	return p.pending, p.err
}

// TestObserveCloud checks that a refresh warns if Compute Engine does not respond. An impossible change is reported
// by the plan of the new configuration, not by the refresh of the old one. The test fails if all errors from Pending
// are ignored.
func TestObserveCloud(t *testing.T) {
	for name, tc := range map[string]struct {
		pending platform.Pending
		err     error
		want    []string // expected pending steps
		told    string
	}{
		"the firewall": {pending: platform.Pending{"": {{Text: "create firewall rule holdfast-orders-nodes"}}}, want: []string{"gce: create firewall rule holdfast-orders-nodes"}},
		"unresponsive": {err: &problem.Cause{What: "what is in the project", Err: fmt.Errorf("disks.list: %w", gce.ErrTemporary)}, want: []string{}, told: plan.NoCloud},
		"refused":      {err: &problem.Cause{What: "disk d cannot be changed as requested", Err: gce.ErrTaken}, want: []string{}},
	} {
		t.Run(name, func(t *testing.T) {
			v := observeCluster(t.Context(), &planning{pending: tc.pending, err: tc.err}, "id", spec.Cluster{Cloud: &gce.Machines{}}, nil)
			if diff := cmp.Diff(tc.want, v.pending); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
			var told []string
			for _, p := range v.warnings {
				told = append(told, p.What)
			}
			if got := strings.Join(told, ", "); got != tc.told {
				t.Errorf("warnings: got %q, want %q", got, tc.told)
			}
		})
	}
}
