// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package imported

import (
	"cmp"
	"context"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// onCloud adds the machines and disks that the Compute Engine project reports.
func (f *Config) onCloud(ctx context.Context, at *gce.Platform, where spec.Location) error {
	made, err := at.Find(ctx, f.Names()...)
	if err != nil || made == nil {
		return err // if the cluster has just disappeared, the plan reports it
	}
	f.Cloud, f.gce = &made.Machines, cloudOf(where.Project, made.Machines)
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
func (f *Config) disk(i int) config.Disk {
	if f.Cloud == nil || i >= len(f.Cloud.Stores) {
		return config.Disk{SizeGB: f.Stores[i].SizeGB}
	}
	return config.DiskOf(f.Stores[i].SizeGB, f.Cloud.Stores[i])
}

// side returns the configuration of the side disk.
func (f *Config) side() config.Disk {
	if f.Cloud == nil {
		return config.Disk{SizeGB: f.SideDiskGB}
	}
	return config.DiskOf(f.SideDiskGB, f.Cloud.SideDisk)
}

// cloudOf reconstructs the "gce" attribute from existing machines for an import. It holds the values that the nodes
// share, and omits defaults.
func cloudOf(project string, m model.Machines) config.GCE {
	o := config.GCE{
		Project: project, Network: nonDefault(strings.TrimPrefix(m.Network, "projects/"+project+"/global/networks/"), ""), Image: cmp.Or(m.Image, config.Image), BootDiskType: nonDefault(m.BootDisk, ""),
		ServiceAccount: nonDefault(m.ServiceAccount, ""), Scopes: m.Scopes, Labels: m.Labels, Tags: m.Tags, External: m.External,
		User: cmp.Or(m.User, config.User), OSLogin: nonDefault(m.OSLogin, false), SSHRanges: m.SSHRanges, ByServiceAccount: m.ByServiceAccount,
		ClientRanges: m.Clients.Ranges, ClientTags: m.Clients.Tags, DNSRanges: m.DNS.Ranges, DNSTags: m.DNS.Tags,
		DatacenterRanges: m.Datacenters.Ranges, DatacenterTags: m.Datacenters.Tags, Metadata: m.Metadata, ResourceTags: m.ResourceTags,
	}
	o.BlockProjectKeys, o.KMSKey = m.BlockProjectKeys, nonDefault(m.KMSKey, "")
	o.SSHVia = nonDefault(string(m.SSHVia), "")
	o.ManageFirewall = nonDefault(!m.UnmanagedFirewall, true)
	if len(o.Labels) == 0 {
		o.Labels = nil // null, not an explicitly empty map
	}
	if len(o.Tags) == 0 {
		o.Tags = nil
	}
	types := map[string]string{}
	for name, n := range m.Nodes {
		types[name] = n.MachineType
	}
	o.MachineType = nonDefault(plan.MostCommon(types), "")
	return o
}

func deref[T any](p *T) T {
	if p == nil {
		var zero T
		return zero
	}
	return *p
}
