// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package modeltest provides the example cluster that the tests of gce and its packages share.
package modeltest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// These values identify the example cluster and its machines.
const (
	Project   = "holdfast-test"
	ClusterID = "9b2c0000-0000-4000-8000-000000000001"
	Debian    = "projects/debian-cloud/global/images/family/debian-12"
	// Every test machine has this host key.
	HostKeyType, HostKey = "ssh-ed25519", "AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
)

// Config returns a valid configuration for the nodes a, b and c, each in its own region.
func Config() model.Config {
	return model.Config{
		Place: model.Place{Project: Project, Cluster: "orders", BootTimeout: 10 * time.Second},
		Machines: model.Machines{
			Network: "default", MachineType: "c3-standard-4", Image: Debian,
			Nodes:  map[string]machines.Node{"a": {Zone: "us-east4-a"}, "b": {Zone: "us-central1-a"}, "c": {Zone: "us-west2-a"}},
			Stores: []machines.Disk{{Type: "hyperdisk-balanced", IOPS: 3000, ThroughputMiBs: 140}}, SideDisk: machines.Disk{Type: "pd-ssd"},
			ServiceAccount: "node@holdfast-test.iam.gserviceaccount.com", SSHRanges: []string{"203.0.113.0/24"},
			Labels: map[string]string{"team": "orders"}, User: "ops", PublicKey: HostKeyType + " " + HostKey + " ops@desk",
		},
	}
}

// Cluster returns the cluster with the given nodes. The default is a, b and c.
func Cluster(nodes ...string) platform.Cluster {
	if len(nodes) == 0 {
		nodes = []string{"a", "b", "c"}
	}
	c := platform.Cluster{Name: "orders", ID: ClusterID, Ports: agentapi.Ports{Server: 8300, HTTP: 8500, HTTPS: 8501},
		Stores: []platform.Disk{{SizeBytes: 100 * model.GiB, FileSystem: "ext4"}}, SideDisk: platform.Disk{SizeBytes: 25 * model.GiB, FileSystem: "ext4"}}
	for _, n := range nodes {
		c.Nodes = append(c.Nodes, platform.Node{Name: n})
	}
	return c
}

// WithSources admits clients, DNS resolvers, other datacenters and health checks.
func WithSources(c *model.Config) {
	c.Clients = machines.Sources{Ranges: []string{"10.1.0.0/16"}, Tags: []string{"api", "web"}}
	c.DNS, c.Datacenters = machines.Sources{Tags: []string{"resolver"}}, machines.Sources{Ranges: []string{"10.2.0.0/16"}}
	c.DNSPort, c.HealthPort = 8600, 8502
}

// Refusal formats an error for a test data file.
func Refusal(err error) string { return "refused: " + strings.TrimSpace(err.Error()) + "\n" }

// Applied returns the resources that an apply of the configuration creates.
func Applied(cfg model.Config, c platform.Cluster) model.Observed {
	var o model.Observed
	want := cfg.Want(c, cfg.NetworkPath())
	for n, w := range want.Nodes {
		i := w.Instance
		i.Status, i.ID, i.Address, i.Network = "RUNNING", uint64(n+1), fmt.Sprintf("10.128.0.%d", n+2), cfg.NetworkPath()
		i.Subnetwork = "projects/holdfast-test/regions/" + model.RegionOf(i.Zone) + "/subnetworks/default"
		i.Disks = append([]model.Attachment{{Device: model.BootRole, Disk: i.Name, Boot: true, AutoDelete: true}}, i.Disks...)
		o.Instances = append(o.Instances, i)
		boot := model.Disk{Name: i.Name, Zone: i.Zone, Labels: model.With(i.Labels, model.LabelDisk, model.BootRole), Kind: machines.Disk{Type: cmp.Or(i.BootType, "pd-balanced")}, SizeGB: cmp.Or(i.BootGB, 10)}
		for k, d := range append(slices.Clone(w.Disks), boot) {
			d.Status, d.User, d.Used = "READY", i.Name, true
			if k == 0 {
				d.Labels = model.With(d.Labels, model.LabelAddress, model.AddressLabel(i.Address))
			}
			o.Disks = append(o.Disks, d)
		}
	}
	for _, i := range o.Instances {
		o.Reserved = append(o.Reserved, model.Address{Name: model.AddressName("orders", i.Node()), Region: model.RegionOf(i.Zone), IP: i.Address, Subnetwork: i.Subnetwork, Cluster: c.ID, Node: i.Node(), Zone: i.Zone})
	}
	o.AllReserved = o.Reserved
	o.Firewalls = want.Firewalls
	return o
}
