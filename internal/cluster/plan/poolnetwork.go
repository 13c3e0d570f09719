// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Network is what a pool on Compute Engine can inherit from the servers. It has nothing that grants a permission: their service
// account may read and delete backups.
type Network struct {
	Name  string   `json:"name"`
	Zones []string `json:"zones"`
	// Subnetworks has one for each region.
	Subnetworks       map[string]string `json:"subnetworks,omitempty"`
	SSHVia            machines.Via      `json:"ssh_via,omitempty"`
	External          bool              `json:"external,omitempty"`
	UnmanagedFirewall bool              `json:"unmanaged_firewall,omitempty"`
	// ByServiceAccount is set if the firewall rules admit only machines with the servers' account.
	ByServiceAccount bool `json:"by_service_account,omitempty"`
}

// NetworkOf returns the network of the servers' machines.
func NetworkOf(servers machines.Cluster) *Network {
	n := &Network{Name: servers.Network, Subnetworks: map[string]string{}, SSHVia: servers.SSHVia, External: servers.External,
		UnmanagedFirewall: servers.UnmanagedFirewall, ByServiceAccount: servers.ByServiceAccount}
	for _, name := range slices.Sorted(maps.Keys(servers.Nodes)) {
		node := servers.Nodes[name]
		n.Zones = append(n.Zones, node.Zone)
		region := model.RegionOf(node.Zone)
		n.Subnetworks[region] = cmp.Or(n.Subnetworks[region], node.Subnetwork)
	}
	slices.Sort(n.Zones)
	n.Zones = slices.Compact(n.Zones)
	return n
}

// After returns n with the subnetworks that a pool has inherited before, because its machines cannot leave them. Either may be nil.
func (n *Network) After(earlier *Network) *Network {
	if n == nil || earlier == nil {
		return cmp.Or(n, earlier)
	}
	next := *n
	next.Subnetworks = map[string]string{}
	maps.Copy(next.Subnetworks, n.Subnetworks)
	maps.Copy(next.Subnetworks, earlier.Subnetworks)
	return &next
}

// inheritsNetwork reports whether a node of the pool has no network of its own. Only such a pool inherits anything but zones, so
// one that an earlier release has accepted keeps its meaning.
func inheritsNetwork(pool *machines.Cluster) bool {
	lacksSubnetwork := func(n machines.Node) bool { return n.Subnetwork == "" }
	return pool.Network == "" && slices.ContainsFunc(slices.Collect(maps.Values(pool.Nodes)), lacksSubnetwork)
}

// complete returns the machines of the pool d, with the settings that it leaves to the cluster. n may be nil.
func (n *Network) complete(d spec.Cluster) *machines.Cluster {
	if n == nil || d.Cloud == nil {
		return d.Cloud
	}
	pool := *d.Cloud
	if len(pool.Zones) == 0 && len(d.Unplaced()) > 0 {
		pool.Zones = n.Zones
	}
	if !inheritsNetwork(&pool) {
		return &pool
	}
	pool.Network = n.Name
	if pool.SSHVia == "" && !pool.External {
		pool.SSHVia = n.SSHVia
		pool.External = n.External
	}
	if !d.Pool.SetsFirewall {
		pool.UnmanagedFirewall = n.UnmanagedFirewall
	}
	pool.Nodes = maps.Clone(pool.Nodes)
	for name, node := range pool.Nodes {
		node.Subnetwork = cmp.Or(node.Subnetwork, n.subnetworkFor(node.Zone, pool.Zones))
		pool.Nodes[name] = node
	}
	return new(pool.Canonical(d.Location.Project))
}

// subnetworkFor returns the subnetwork of a node in zone, or in any of zones if that is empty. It returns the empty string if
// that depends on the placement, or if no server is in that region.
func (n *Network) subnetworkFor(zone string, zones []string) string {
	if zone != "" {
		zones = []string{zone}
	}
	var regions []string
	for _, z := range zones {
		regions = append(regions, model.RegionOf(z))
	}
	if len(slices.Compact(regions)) != 1 {
		return ""
	}
	return n.Subnetworks[regions[0]]
}
