// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A spec requests the configured disks, not those that the last apply recorded. It requests no disks if the platform
// created and mounted them.
func TestSpecUsesConfiguredDisks(t *testing.T) {
	d := clustertest.OnMachines()
	there := clustertest.WithAgentDisks(d)
	d.Stores[0], d.SideDiskGB = spec.Store{SizeGB: 50, FileSystem: spec.XFS}, 70
	device := platform.Device{Match: agentapi.DiskMatch{Serial: "S9"}, Wipe: &agentapi.DiskContent{Type: "ext4", UUID: "u"}}
	clustertest.SetNode(&d, "a", func(n *spec.Node) {
		n.Stores, n.SideDisk = []platform.Device{device}, platform.Device{Match: agentapi.DiskMatch{Name: "sdz"}}
	})
	s := d.NodeSpecs("an id", there)["a"]
	want := []*agentapi.Disk{
		{Match: device.Match, Wipe: device.Wipe, FileSystem: "xfs", Mount: there["a"].Stores[0].Path, MinSizeBytes: 50 * spec.GiB},
		{Match: agentapi.DiskMatch{Name: "sdz"}, FileSystem: "ext4", Mount: there["a"].SideDisk.Path, MinSizeBytes: 70 * spec.GiB},
	}
	if diff := cmp.Diff(want, []*agentapi.Disk{s.Stores[0].Disk, s.SideDisk.Disk}); diff != "" {
		t.Error(diff)
	}
	if s := d.NodeSpecs("an id", clustertest.Machines(d))["a"]; s.Stores[0].Disk != nil || s.SideDisk.Disk != nil {
		t.Errorf("%+v", s)
	}
}
