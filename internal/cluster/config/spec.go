// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/defaults"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Omitted names the attributes that a configuration leaves to package defaults.
type Omitted struct {
	FailoverMode bool
	// Retention is set if backups are scheduled with neither retain_count nor retain_age.
	Retention bool
}

// Omitted returns the attributes that the configuration leaves to package defaults.
func (c Cluster) Omitted(source Source) Omitted {
	omits := func(at string, zero bool) bool { return !source.Set[at] || (zero && source.ZeroIsUnset) }
	omitted := Omitted{FailoverMode: omits("wal_failover.mode", c.WALFailover.Mode == "") && !slices.Contains(source.Unknown, "wal_failover")}
	if b := c.Backup; b != nil {
		omitted.Retention = omits("backup.retain_count", b.RetainCount == 0) && omits("backup.retain_age", deref(b.RetainAge) == "")
	}
	return omitted
}

// DefaultMode returns the failover mode of a cluster whose configuration names none.
func DefaultMode(stores int) string {
	const sideDisk = true // every platform gives each server one
	return defaults.FailoverMode(stores, sideDisk)
}

// Spec converts the configuration to a spec. Without a failover mode, it has the default. Any error is a
// *problem.Error.
func (c Cluster) Spec() (spec.Cluster, error) {
	where, err := c.Location()
	if err != nil {
		return spec.Cluster{}, err
	}
	d := spec.Cluster{
		Name: c.Name, Location: where, Binary: c.Binary, BinaryVersion: c.BinaryVersion,
		Ports:       agentapi.Ports{Server: int(c.Ports.Server), HTTP: int(c.Ports.HTTP), DNS: int(deref(c.Ports.DNS))},
		Options:     c.Options,
		HTTPHosts:   c.HTTPHosts,
		MovedToPool: c.MovedToPool,
		Nodes:       map[string]spec.Node{},
		SideDiskGB:  c.SideDisk.SizeGB, FailoverMode: c.WALFailover.Mode, Backup: c.Backup.spec(), Log: c.Log.spec(),
		ServerRules: agentapi.ServerRules{
			LeaveOnTerminate: c.Server.LeaveOnTerminate, SkipLeaveOnInterrupt: c.Server.SkipLeaveOnInterrupt, RejoinAfterLeave: c.Server.RejoinAfterLeave,
			LeaveOnInterrupt: !c.Server.SkipLeaveOnInterrupt,
		},
		Settings: c.Settings, Protected: c.DeletionProtection, KeepLevel: deref(c.Rollout).KeepLevel,
		RestoreFrom: c.RestoreFrom, RestoreIdentity: backupcrypt.Identity(c.RestoreIdentity), RestoreKeepACLs: c.RestoreKeepACLs,
	}
	if r := c.Rollout; r != nil {
		d.ForbidRestarts = r.AllowRestarts != nil && !*r.AllowRestarts
		d.MinHealthyTime, _ = time.ParseDuration(deref(r.MinHealthyTime)) // it is valid, or omitted
	}
	if d.Settings == nil {
		d.Settings = map[string]string{}
	}
	if c.TLS != nil || ImpliesTLS(where) {
		secured := deref(c.TLS)
		d.TLS = &agentapi.TLS{Hosts: secured.Hosts, Rotation: deref(secured.CertificateRotation)}
		d.CARotation = deref(secured.CARotation)
		if cas := secured.CACertificates; cas != nil {
			d.ExternalCAs, d.TLS.ExternalCA = *cas, spec.ExternalCA(*cas)
		}
		d.Ports.HTTPS = int(deref(c.Ports.HTTPS))
	}
	for _, s := range c.Stores {
		d.Stores = append(d.Stores, spec.Store{SizeGB: s.Disk.SizeGB, FileSystem: s.FileSystem, Attrs: s.Attrs})
	}
	d.FailoverMode = cmp.Or(d.FailoverMode, DefaultMode(len(d.Stores)))
	for name, n := range c.Nodes {
		reboot := platform.Triggers{Cluster: platform.TriggerOf(c.RebootTrigger), Node: platform.TriggerOf(deref(n.RebootTrigger))}
		if n.Client() {
			d.Nodes[name] = spec.Node{Client: true, Reboot: reboot}
			continue
		}
		node := spec.Node{Voter: n.Voter, LogStore: n.RaftLogStore.Over(c.RaftLogStore), ReplaceStore: deref(n.ReplaceStore), Locality: deref(n.Locality)}
		for i, s := range c.Stores {
			node.Stores = append(node.Stores, s.Disk.device(n.store(i)))
		}
		node.SideDisk = c.SideDisk.device(n.SideDisk)
		node.Reboot = reboot
		d.Nodes[name] = node
	}
	for _, s := range c.Provision {
		d.Provision = append(d.Provision, s.Spec())
	}
	if c.GCE != nil {
		d.Cloud = c.GCE.Machines(c.Nodes, c.Stores, c.SideDisk)
		d.Cloud.DeletionProtection = c.DeletionProtection
		d.Cloud.DNSPort, d.Cloud.HealthPort = d.Ports.DNS, c.LoadBalancer.HealthPort
	}
	return d, nil
}

// Location returns where the cluster is. It uses only the name, the platform block and the nodes.
func (c Cluster) Location() (spec.Location, error) {
	switch {
	case c.Local != nil:
		return spec.Location{Directory: c.Local.Directory}, nil
	case c.GCE != nil:
		return spec.Location{Project: c.GCE.Project, Cluster: c.Name}, nil
	}
	ssh := deref(c.SSH)
	l := spec.Location{Machines: map[string]spec.Machine{}}
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		n := c.Nodes[name]
		machine := spec.Machine{User: deref(cmp.Or(n.User, ssh.User)), Address: spec.Normal(deref(n.Address)), Port: int(ssh.Port), InstanceID: deref(n.InstanceID)}
		if n.Port != nil {
			machine.Port = int(*n.Port)
		}
		if c := spec.Normal(deref(n.ClusterAddress)); c != machine.Address {
			machine.ClusterAddress = c
		}
		for i, line := range n.HostKeys {
			key, err := spec.HostKey(line)
			if err != nil {
				return spec.Location{}, &problem.Error{Field: fmt.Sprintf("nodes.%s.host_keys.%d", name, i), What: "Invalid host key",
					Why: fmt.Sprintf("nodes[%q].host_keys: %v", name, err)}
			}
			machine.HostKeys = append(machine.HostKeys, key)
		}
		l.Machines[name] = machine
	}
	return l, nil
}

// reachable reports whether any node has a cluster address other than a loopback address.
func reachable(l spec.Location) bool {
	if l.Project != "" {
		return true
	}
	for _, m := range l.Machines {
		if ip, err := netip.ParseAddr(m.Cluster()); err != nil || !ip.IsLoopback() {
			return true
		}
	}
	return false
}

// ImpliesTLS reports whether a cluster at a location has TLS even if its configuration omits tls.
func ImpliesTLS(l spec.Location) bool { return l.Remote() && reachable(l) }

func (b *Backup) spec() *options.Backup {
	if b == nil {
		return nil
	}
	return &options.Backup{Destination: b.Destination, Interval: b.Interval, RetainCount: int(b.RetainCount), RetainAge: deref(b.RetainAge), CredentialsFile: deref(b.CredentialsFile),
		Recipients: strings.Join(b.Recipients, " ")}
}

// BackupOf converts backup options to their configuration.
func BackupOf(b options.Backup) Backup {
	return Backup{Destination: b.Destination, Interval: b.Interval, RetainCount: int64(b.RetainCount), RetainAge: nilIfEqual(b.RetainAge, ""), CredentialsFile: nilIfEqual(b.CredentialsFile, ""),
		Recipients: slices.Collect(strings.FieldsSeq(b.Recipients))}
}

func (o Log) spec() agentapi.Log {
	return agentapi.Log{Level: o.Level, Buffering: (*agentapi.Buffering)(o.Buffering)}
}

// LogOf converts an agent's log settings to their configuration.
func LogOf(l agentapi.Log) Log {
	return Log{Level: l.Level, Buffering: (*Buffering)(l.Buffering)}
}

// store returns the node's own device for store i, or nil.
func (n Node) store(i int) *Device {
	if i < len(n.Stores) {
		return &n.Stores[i]
	}
	return nil
}

// device returns the device for this disk on one node. The node's settings override the cluster's.
func (o Disk) device(own *Device) platform.Device {
	match, wipe, ephemeral := o.Match, o.Wipe, o.AllowEphemeral
	if own != nil {
		match, wipe, ephemeral = cmp.Or(own.Match, match), cmp.Or(own.Wipe, wipe), cmp.Or(own.AllowEphemeral, ephemeral)
	}
	d := platform.Device{AllowEphemeral: deref(ephemeral)}
	if match != nil {
		d.Match = match.spec()
	}
	if wipe != nil {
		d.Wipe = &agentapi.DiskContent{Type: wipe.Type, UUID: wipe.UUID}
	}
	return d
}

func (o Match) spec() agentapi.DiskMatch {
	m := agentapi.DiskMatch{Name: deref(o.Name), Serial: deref(o.Serial), WWN: deref(o.WWN), ByID: deref(o.ByID), SizeBytes: deref(o.SizeBytes),
		Link: deref(o.Link), EBSVolumeID: deref(o.EBSVolumeID)}
	if o.AzureLUN != nil {
		m.AzureLUN = strconv.FormatInt(*o.AzureLUN, 10)
	}
	return m
}

// DeviceOf converts a disk's selection to a node's configuration. It returns nil if the selection is the default.
func DeviceOf(d platform.Device) *Device {
	o := Device{AllowEphemeral: nilIfEqual(d.AllowEphemeral, false)}
	if m := d.Match; m != (agentapi.DiskMatch{}) {
		o.Match = &Match{Name: nilIfEqual(m.Name, ""), Serial: nilIfEqual(m.Serial, ""), WWN: nilIfEqual(m.WWN, ""), ByID: nilIfEqual(m.ByID, ""), SizeBytes: nilIfEqual(m.SizeBytes, 0),
			Link: nilIfEqual(m.Link, ""), EBSVolumeID: nilIfEqual(m.EBSVolumeID, "")}
		if m.AzureLUN != "" {
			o.Match.AzureLUN = new(number(m.AzureLUN))
		}
	}
	if d.Wipe != nil {
		o.Wipe = &Wipe{Type: d.Wipe.Type, UUID: d.Wipe.UUID}
	}
	if o == (Device{}) {
		return nil
	}
	return &o
}

// Machines returns the description of the cluster's Compute Engine machines.
func (o GCE) Machines(nodes map[string]Node, stores []Store, side Disk) *machines.Cluster {
	m := &machines.Cluster{
		Nodes: map[string]machines.Node{}, Zones: o.Zones, Network: deref(o.Network), MachineType: deref(o.MachineType), Image: o.Image,
		BootDisk: deref(o.BootDiskType), BootSizeGB: deref(o.BootDiskGB), KMSKey: deref(o.KMSKey),
		ServiceAccount: deref(o.ServiceAccount), Scopes: o.Scopes, Labels: o.Labels, Tags: o.Tags, External: o.External,
		SSHRanges: o.SSHRanges, ByServiceAccount: o.ByServiceAccount, User: o.User, PublicKey: deref(o.PublicKey), OSLogin: deref(o.OSLogin),
		SideDisk: side.Kind(), SSHVia: machines.Via(deref(o.SSHVia)),

		Clients:        machines.Sources{Ranges: o.ClientRanges, Tags: o.ClientTags},
		DNS:            machines.Sources{Ranges: o.DNSRanges, Tags: o.DNSTags},
		Datacenters:    machines.Sources{Ranges: o.DatacenterRanges, Tags: o.DatacenterTags},
		InstanceGroups: o.InstanceGroups,
		Metadata:       o.Metadata,
		ResourceTags:   o.ResourceTags,
	}
	m.NoOSLogin, m.BlockProjectKeys = o.OSLogin != nil && !*o.OSLogin, o.BlockProjectKeys
	m.UnmanagedFirewall = o.ManageFirewall != nil && !*o.ManageFirewall
	for _, s := range stores {
		m.Stores = append(m.Stores, s.Disk.Kind())
	}
	for name, n := range nodes {
		m.Nodes[name] = machines.Node{Zone: deref(n.Zone), Subnetwork: deref(n.Subnetwork), MachineType: deref(n.MachineType), Image: deref(n.Image),
			DataDisk: deref(n.DataDiskType), HostKeys: n.fingerprints(), RecreateTrigger: deref(n.RecreateTrigger),
			Address: spec.Normal(deref(n.ClusterAddress))}
	}
	return new(m.Canonical(o.Project))
}

// fingerprints returns the node's host keys in their short form, sorted.
func (n Node) fingerprints() (keys []string) {
	for _, line := range n.HostKeys {
		key, _ := spec.HostKey(line) // validated; an invalid key stays in the list, and fails the connection
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Kind returns the type and provisioned performance of the disk.
func (o Disk) Kind() machines.Disk {
	return machines.Disk{Type: machines.DiskType(deref(o.Type)), IOPS: deref(o.IOPS), ThroughputMiBs: deref(o.Throughput)}
}

// DiskOf is the inverse of [Disk.Kind].
func DiskOf(sizeGB int64, k machines.Disk) Disk {
	return Disk{SizeGB: sizeGB, Type: nilIfEqual(k.Type, ""), IOPS: nilIfEqual(k.IOPS, 0), Throughput: nilIfEqual(k.ThroughputMiBs, 0)}
}
