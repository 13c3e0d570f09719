// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// Found is a cluster's configuration as reconstructed from the project's resources, and the starting point of an
// import. It lacks the file systems and the plain HTTP port, which the agents report, and the settings that only affect
// the provider.
type Found struct {
	Machines Machines
	Cluster  platform.Cluster
}

// Reconstruct reconstructs a cluster's configuration from its resources. If nodes differ in a cluster-wide setting, the first
// node's value is used, and a plan shows the others as drift.
func Reconstruct(cfg Config, id string, have Observed) Found {
	cfg = Config{Place: Place{Project: cfg.Project, Cluster: cfg.Cluster}, Machines: Machines{Nodes: map[string]machines.Node{}}}
	f := Found{Cluster: platform.Cluster{Name: cfg.Cluster, ID: id}}
	for _, d := range have.Disks {
		cfg.Nodes[d.Node()] = machines.Node{Zone: d.Zone, DataDisk: d.Labels[LabelData]} // include nodes whose machine was deleted
	}
	slices.SortFunc(have.Instances, func(a, b Instance) int { return strings.Compare(a.Node(), b.Node()) })
	for k, i := range have.Instances {
		cfg.Nodes[i.Node()] = machines.Node{Zone: i.Zone, Subnetwork: i.Subnetwork, MachineType: i.MachineType, Image: i.Image, Address: i.Address, DataDisk: i.Labels[LabelData]}
		if k > 0 {
			continue
		}
		cfg.Network, cfg.MachineType, cfg.Image = i.Network, i.MachineType, i.Image
		cfg.ServiceAccount, cfg.DeletionProtection = i.Account, i.Protected
		cfg.SSHVia = i.Via()
		cfg.External = i.Public && i.Via() != machines.ViaExternal
		if !slices.Equal(i.Scopes, []string{DefaultScope}) {
			cfg.Scopes = i.Scopes
		}
		cfg.Labels = have.declaredLabels(i)
		cfg.Metadata = i.declaredMetadata()
		cfg.ResourceTags = i.ResourceTags
		cfg.Tags = slices.DeleteFunc(slices.Clone(i.Tags), func(t string) bool { return t == NetworkTag(cfg.Cluster) })
		cfg.UnmanagedFirewall = i.Labels[LabelFirewall] == NoFirewall
		cfg.OSLogin = strings.EqualFold(i.Metadata[MetaOSLogin], "TRUE")
		if value, ok := i.Metadata[MetaBlockKeys]; ok && !MetadataIsSet(value) {
			cfg.BlockProjectKeys = new(false)
		}
		cfg.User, cfg.PublicKey, _ = strings.Cut(i.Metadata[MetaKeys], ":")
	}
	cfg.readDisks(have.Disks, &f.Cluster)
	cfg.readRules(have.Firewalls, &f.Cluster)
	for _, name := range cfg.NodeNames() {
		f.Cluster.Nodes = append(f.Cluster.Nodes, platform.Node{Name: name})
	}
	f.Machines = cfg.Machines
	return f
}

// readDisks reads the size of the largest disk of each role, and the configured kind.
func (c *Config) readDisks(disks []Disk, into *platform.Cluster) {
	byRole := map[string]Disk{}
	for _, d := range disks {
		if was, ok := byRole[d.Role()]; !ok || d.SizeGB > was.SizeGB {
			byRole[d.Role()] = d
		}
	}
	for i := 0; ; i++ {
		d, ok := byRole[DataRole(i)]
		if !ok {
			break
		}
		c.Stores = append(c.Stores, configuredKind(d, disks))
		into.Stores = append(into.Stores, platform.Disk{SizeBytes: d.SizeGB * GiB})
	}
	c.SideDisk, into.SideDisk.SizeBytes = configuredKind(byRole[SideRole], disks), byRole[SideRole].SizeGB*GiB
	for _, d := range disks {
		c.KMSKey = cmp.Or(c.KMSKey, d.Key.ID)
	}
	if boot := byRole[BootRole].Kind.Type; boot != c.BootDiskType(c.MachineType) { // the default type was not configured
		c.BootDisk = boot
	}
}

// configuredKind returns the kind that was configured for the role of d. Existing disks keep their type, so the newest has it.
func configuredKind(d Disk, disks []Disk) machines.Disk {
	for _, other := range disks {
		if other.Role() == d.Role() && other.Created.After(d.Created) {
			d = other
		}
	}
	mixed := slices.ContainsFunc(disks, func(other Disk) bool { return other.Role() == d.Role() && other.Kind.Type != d.Kind.Type })
	for configured, recorded := range followsSeries {
		if d.Origin.FollowsSeries != recorded {
			continue
		}
		if mixed { // the performance of one series' disks would be requested for the others too
			return machines.Disk{Type: configured}
		}
		d.Kind.Type = configured
		return d.Kind
	}
	if d.Kind.Type == "pd-balanced" { // the only default of releases up to 0.4, which wrote no record
		d.Kind.Type = ""
	}
	return d.Kind
}

func (c *Config) readRules(rules []Firewall, into *platform.Cluster) {
	for _, f := range rules {
		if c.readSources(f) {
			continue
		}
		if f.Name != c.RuleNames()[0] {
			c.SSHRanges = c.withoutImpliedSource(f.Ranges)
			continue
		}
		c.ByServiceAccount = len(f.narrowed().TargetAccounts) > 0
		if f.uniform() {
			f.Ports = f.portsPerProtocol()
		}
		for i, at := range []*int{&into.Ports.Server, &into.Ports.HTTPS} {
			if i < len(f.Ports) {
				*at, _ = strconv.Atoi(f.Ports[i]) // the rule contains only single port numbers
			}
		}
	}
}
