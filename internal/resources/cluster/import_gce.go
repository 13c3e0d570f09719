// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"regexp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// projectClusterRE matches PROJECT/CLUSTER, the short import ID of a Compute Engine cluster.
var projectClusterRE = regexp.MustCompile(`^[a-z0-9.:-]+/[a-z0-9-]+$`)

// onCloud adds the machines and disks that the Compute Engine project reports.
func (f *importedCluster) onCloud(ctx context.Context, at *gce.Platform, where spec.Location) error {
	made, err := at.Find(ctx)
	if err != nil || made == nil {
		return err // if the cluster has just disappeared, the plan reports it
	}
	f.Cloud, f.gce = &made.Machines, cloudOf(where.Project, made.Machines)
	for i, s := range made.Cluster.Stores {
		if i < len(f.Stores) {
			f.Stores[i].SizeGB = s.SizeBytes / spec.GiB
		}
	}
	f.SideDiskGB = made.Cluster.SideDisk.SizeBytes / spec.GiB
	common := deref(f.gce.MachineType)
	for name, n := range f.nodes {
		n.Stores, n.SideDisk = nil, nil // the platform matches disks by their attachment names
		m := made.Machines.Nodes[name]
		n.Zone, n.MachineType, n.Image = nonDefault(m.Zone, ""), nonDefault(m.MachineType, common), nonDefault(m.Image, f.gce.Image)
		n.DataDiskType = nonDefault(m.DataDisk, "")
		if f.gce.Network == nil {
			n.Subnetwork = nonDefault(m.Subnetwork, "")
		}
		f.nodes[name] = n
	}
	return nil
}

// disk returns the configuration of a store's data disk.
func (f *importedCluster) disk(i int) config.Disk {
	if f.Cloud == nil || i >= len(f.Cloud.Stores) {
		return config.Disk{SizeGB: f.Stores[i].SizeGB}
	}
	return config.DiskOf(f.Stores[i].SizeGB, f.Cloud.Stores[i])
}

// side returns the configuration of the side disk.
func (f *importedCluster) side() config.Disk {
	if f.Cloud == nil {
		return config.Disk{SizeGB: f.SideDiskGB}
	}
	return config.DiskOf(f.SideDiskGB, f.Cloud.SideDisk)
}
