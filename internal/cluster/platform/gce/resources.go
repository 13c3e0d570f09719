// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"maps"
	"slices"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// This file converts resources to the form in which they are sent to the API.

func firewallRow(f firewall) *computepb.Firewall {
	var allowed []*computepb.Allowed
	each := len(f.ports) / len(f.protocols)
	for i := range f.protocols {
		allowed = append(allowed, &computepb.Allowed{IPProtocol: &f.protocols[i], Ports: f.ports[i*each : (i+1)*each]})
	}
	return &computepb.Firewall{
		Name: &f.name, Description: &f.description, Direction: &f.direction, Network: &f.network, Disabled: &f.disabled,
		Allowed: allowed, SourceRanges: f.ranges,
		SourceTags: f.sourceTags, SourceServiceAccounts: f.sourceAccounts, TargetTags: f.targetTags, TargetServiceAccounts: f.targetAccounts,
	}
}

func addressRow(a address) *computepb.Address {
	return &computepb.Address{Name: &a.name, Address: &a.ip, AddressType: new("INTERNAL"), Purpose: new("GCE_ENDPOINT"), Subnetwork: &a.subnetwork, Description: new(a.description())}
}

func (c *client) diskRow(d disk) *computepb.Disk {
	row := &computepb.Disk{Name: &d.name, SizeGb: &d.sizeGB, Type: new(c.zonal(d.zone, "diskTypes", d.kind.Type)), Labels: d.labels, Description: d.origin.description()}
	if d.kind.IOPS != 0 {
		row.ProvisionedIops = &d.kind.IOPS
	}
	if d.kind.ThroughputMiBs != 0 {
		row.ProvisionedThroughput = &d.kind.ThroughputMiBs
	}
	return row
}

func (c *client) instanceRow(cfg Config, i instance) *computepb.Instance {
	from := i.origin
	from.image = i.image
	row := &computepb.Instance{
		Name: &i.name, MachineType: new(c.zonal(i.zone, "machineTypes", i.machineType)), Labels: i.labels, Tags: &computepb.Tags{Items: i.tags},
		Metadata: metadata(i, ""), DeletionProtection: &i.protected, CanIpForward: new(false), Description: from.description(),
		// Restart the machine after a host failure. Host maintenance keeps Google's default, which is a live migration
		// with a short pause if the machine type supports it.
		Scheduling:             &computepb.Scheduling{AutomaticRestart: new(true)},
		ShieldedInstanceConfig: &computepb.ShieldedInstanceConfig{EnableSecureBoot: new(true), EnableVtpm: new(true), EnableIntegrityMonitoring: new(true)},
	}
	if i.local() { // by default, Google spends up to an hour recovering data that the other servers have
		row.Scheduling.LocalSsdRecoveryTimeout = &computepb.Duration{Seconds: new(int64(0))}
	}
	boot := &computepb.AttachedDiskInitializeParams{
		SourceImage: new(path(i.image, c.project)), DiskType: new(c.zonal(i.zone, "diskTypes", cmp.Or(i.bootType, cfg.boot(i.machineType)))),
		Labels: with(i.labels, labelDisk, bootRole), Description: i.origin.description(),
	}
	if i.bootGB != 0 {
		boot.DiskSizeGb = &i.bootGB
	}
	row.Disks = []*computepb.AttachedDisk{{Boot: new(true), AutoDelete: new(true), DeviceName: new(bootRole), InitializeParams: boot}}
	for _, a := range i.disks {
		row.Disks = append(row.Disks, c.attached(i.zone, a))
	}
	for range i.ssds {
		row.Disks = append(row.Disks, &computepb.AttachedDisk{Type: new("SCRATCH"), Interface: new("NVME"), AutoDelete: new(true),
			InitializeParams: &computepb.AttachedDiskInitializeParams{DiskType: new(c.zonal(i.zone, "diskTypes", machines.LocalSSD))}})
	}
	nic := &computepb.NetworkInterface{}
	if i.subnetwork != "" {
		nic.Subnetwork = &i.subnetwork
	} else {
		nic.Network = new(cfg.network())
	}
	if i.address != "" {
		nic.NetworkIP = &i.address
	}
	if i.public {
		nic.AccessConfigs = []*computepb.AccessConfig{{Name: new("External NAT"), Type: new("ONE_TO_ONE_NAT")}}
	}
	row.NetworkInterfaces = []*computepb.NetworkInterface{nic}
	if i.account != "" {
		row.ServiceAccounts = []*computepb.ServiceAccount{{Email: &i.account, Scopes: i.scopes}}
	}
	return row
}

// attached returns the attachment of an existing disk.
func (c *client) attached(zone string, a attachment) *computepb.AttachedDisk {
	return &computepb.AttachedDisk{Source: new(c.zonal(zone, "disks", a.disk)), DeviceName: &a.device, AutoDelete: new(false), Boot: new(false), Mode: new("READ_WRITE")}
}

// metadata merges the instance's managed metadata with the keys that others have set.
func metadata(i instance, fingerprint string) *computepb.Metadata {
	all := maps.Clone(i.metadata)
	for k, v := range i.others {
		all[k] = v
	}
	m := &computepb.Metadata{}
	if fingerprint != "" {
		m.Fingerprint = &fingerprint
	}
	for _, k := range slices.Sorted(maps.Keys(all)) {
		m.Items = append(m.Items, &computepb.Items{Key: &k, Value: new(all[k])})
	}
	return m
}
