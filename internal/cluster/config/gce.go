// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Machines returns the description of the cluster's Compute Engine machines.
func (o GCE) Machines(nodes map[string]Node, stores []Store, side Disk) *machines.Cluster {
	m := &machines.Cluster{
		Nodes: map[string]machines.Node{}, Zones: o.Zones, Network: deref(o.Network), MachineType: deref(o.MachineType), Image: o.Image,
		BootDisk: deref(o.BootDiskType), BootSizeGB: deref(o.BootDiskGB),
		ServiceAccount: deref(o.ServiceAccount), Scopes: o.Scopes, Labels: o.Labels, Tags: o.Tags, External: o.External,
		SSHRanges: o.SSHRanges, ByServiceAccount: o.ByServiceAccount, User: o.User, PublicKey: deref(o.PublicKey), OSLogin: deref(o.OSLogin),
		SideDisk: side.Kind(),

		Clients:        machines.Sources{Ranges: o.ClientRanges, Tags: o.ClientTags},
		DNS:            machines.Sources{Ranges: o.DNSRanges, Tags: o.DNSTags},
		Datacenters:    machines.Sources{Ranges: o.DatacenterRanges, Tags: o.DatacenterTags},
		InstanceGroups: o.InstanceGroups,
	}
	m.NoOSLogin, m.BlockProjectKeys = o.OSLogin != nil && !*o.OSLogin, o.BlockProjectKeys
	m.UnmanagedFirewall = o.ManageFirewall != nil && !*o.ManageFirewall
	for _, s := range stores {
		m.Stores = append(m.Stores, s.Disk.Kind())
	}
	for name, n := range nodes {
		m.Nodes[name] = machines.Node{Zone: deref(n.Zone), Subnetwork: deref(n.Subnetwork), MachineType: deref(n.MachineType), Image: deref(n.Image),
			DataDisk: deref(n.DataDiskType),
			Address:  spec.Normal(deref(n.ClusterAddress))}
	}
	return m
}

// Kind returns the type and provisioned performance of the disk.
func (o Disk) Kind() machines.Disk {
	return machines.Disk{Type: cmp.Or(deref(o.Type), DiskType), IOPS: deref(o.IOPS), ThroughputMiBs: deref(o.Throughput)}
}

// DiskOf is the inverse of [Disk.Kind].
func DiskOf(sizeGB int64, k machines.Disk) Disk {
	return Disk{SizeGB: sizeGB, Type: nilIfEqual(k.Type, DiskType), IOPS: nilIfEqual(k.IOPS, 0), Throughput: nilIfEqual(k.ThroughputMiBs, 0)}
}
