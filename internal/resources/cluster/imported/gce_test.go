// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package imported

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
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
