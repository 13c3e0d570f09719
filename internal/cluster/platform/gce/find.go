// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Found is a cluster's configuration as reconstructed from the project's resources, and the starting point of an
// import. It lacks the file systems and the plain HTTP port, which the agents report, and the settings that only affect
// the provider.
type Found struct {
	Machines Machines
	Cluster  platform.Cluster
}

// Find returns the cluster at the platform's location, or nil if it does not exist or is partially destroyed.
func (p *Platform) Find(ctx context.Context) (*Found, error) {
	have, err := p.client.observe(ctx, p.cfg)
	if err != nil {
		return nil, advised("the project cannot be inspected", err)
	}
	id, err := clusterID(p.cfg.Cluster, have)
	if err != nil || id == "" || have.destroying() {
		return nil, err
	}
	if err := have.of(id).checkComplete("not all resources can be read"); err != nil {
		return nil, err
	}
	f := read(p.cfg, id, have.of(id))
	return &f, nil
}

// read reconstructs a cluster's configuration from its resources. If nodes differ in a cluster-wide setting, the first
// node's value is used, and a plan shows the others as drift.
func read(cfg Config, id string, have observed) Found {
	cfg = Config{Place: Place{Project: cfg.Project, Cluster: cfg.Cluster}, Machines: Machines{Nodes: map[string]Node{}}}
	f := Found{Cluster: platform.Cluster{Name: cfg.Cluster, ID: id}}
	for _, d := range have.disks {
		cfg.Nodes[d.node()] = Node{Zone: d.zone, DataDisk: d.labels[labelData]} // include nodes whose machine was deleted
	}
	slices.SortFunc(have.instances, func(a, b instance) int { return strings.Compare(a.node(), b.node()) })
	for k, i := range have.instances {
		cfg.Nodes[i.node()] = Node{Zone: i.zone, Subnetwork: i.subnetwork, MachineType: i.machineType, Image: i.image, Address: i.address, DataDisk: i.labels[labelData]}
		if k > 0 {
			continue
		}
		cfg.Network, cfg.MachineType, cfg.Image = i.network, i.machineType, i.image
		cfg.ServiceAccount, cfg.External, cfg.DeletionProtection = i.account, i.public, i.protected
		if !slices.Equal(i.scopes, []string{defaultScope}) {
			cfg.Scopes = i.scopes
		}
		cfg.Labels = maps.Clone(i.labels)
		maps.DeleteFunc(cfg.Labels, func(k, _ string) bool { return strings.HasPrefix(k, "holdfast-") || isGoogleLabel(k) })
		cfg.Tags = slices.DeleteFunc(slices.Clone(i.tags), func(t string) bool { return t == tagOf(cfg.Cluster) })
		cfg.UnmanagedFirewall = i.labels[labelFirewall] == noFirewall
		cfg.OSLogin = strings.EqualFold(i.metadata[metaOSLogin], "TRUE")
		if value, ok := i.metadata[metaBlockKeys]; ok && !isSet(value) {
			cfg.BlockProjectKeys = new(false)
		}
		cfg.User, cfg.PublicKey, _ = strings.Cut(i.metadata[metaKeys], ":")
	}
	cfg.readDisks(have.disks, &f.Cluster)
	cfg.readRules(have.firewalls, &f.Cluster)
	for _, name := range cfg.names() {
		f.Cluster.Nodes = append(f.Cluster.Nodes, platform.Node{Name: name})
	}
	f.Machines = cfg.Machines
	return f
}

// readDisks reads the kind and size of the largest disk of each role.
func (c *Config) readDisks(disks []disk, into *platform.Cluster) {
	byRole := map[string]disk{}
	for _, d := range disks {
		if was, ok := byRole[d.role()]; !ok || d.sizeGB > was.sizeGB {
			byRole[d.role()] = d
		}
	}
	for i := 0; ; i++ {
		d, ok := byRole[dataRole(i)]
		if !ok {
			break
		}
		c.Stores = append(c.Stores, d.kind)
		into.Stores = append(into.Stores, platform.Disk{SizeBytes: d.sizeGB * gib})
	}
	c.SideDisk, into.SideDisk.SizeBytes = byRole[sideRole].kind, byRole[sideRole].sizeGB*gib
	if boot := byRole[bootRole].kind.Type; boot != c.boot(c.MachineType) { // the default type was not configured
		c.BootDisk = boot
	}
}

func (c *Config) readRules(rules []firewall, into *platform.Cluster) {
	for _, f := range rules {
		if c.readSources(f) {
			continue
		}
		if f.name != c.ruleNames()[0] {
			c.SSHRanges = f.ranges
			continue
		}
		c.ByServiceAccount = len(f.targetAccounts) > 0
		for i, at := range []*int{&into.Ports.Server, &into.Ports.HTTPS} {
			if i < len(f.ports) {
				*at, _ = strconv.Atoi(f.ports[i]) // the rule contains only single port numbers
			}
		}
	}
}
