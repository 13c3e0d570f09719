// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Network is what a pool on Compute Engine can inherit from the servers. It omits their service account, which may read
// and delete backups, and their external addresses.
type Network struct {
	Name  string   `json:"name"`
	Zones []string `json:"zones"`
	// Subnetworks has one for each region.
	Subnetworks       map[string]string `json:"subnetworks,omitempty"`
	SSHVia            machines.Via      `json:"ssh_via,omitempty"`
	UnmanagedFirewall bool              `json:"unmanaged_firewall,omitempty"`
	// Labels are those that the cluster's configuration declares.
	Labels map[string]string `json:"labels,omitempty"`
}

// NetworkOf returns the network of the servers' machines.
func NetworkOf(servers machines.Cluster) *Network {
	n := &Network{Name: servers.Network, Subnetworks: map[string]string{}, SSHVia: servers.SSHVia, UnmanagedFirewall: servers.UnmanagedFirewall,
		Labels: servers.Labels}
	for _, name := range slices.Sorted(maps.Keys(servers.Nodes)) {
		node := servers.Nodes[name]
		n.Zones = append(n.Zones, node.Zone)
		region := machines.RegionOf(node.Zone)
		n.Subnetworks[region] = cmp.Or(n.Subnetworks[region], node.Subnetwork)
	}
	slices.Sort(n.Zones)
	n.Zones = slices.Compact(n.Zones)
	return n
}

// changesNetwork reports whether an update may change the settings in Network. Its other fields change only with a server's machine.
func (u Update) changesNetwork() bool {
	old, want := u.Old.Cloud, u.Want.Cloud
	if old == nil || want == nil {
		return false
	}
	if u.Unknown.Any("gce.ssh_via", "gce.manage_firewall", "gce.labels") {
		return true
	}
	return old.SSHVia != want.SSHVia || old.UnmanagedFirewall != want.UnmanagedFirewall || !maps.Equal(old.Labels, want.Labels)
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

// leavesNoWayInto reports whether the completed pool d relies on a way into its machines that it cannot inherit. n may be nil.
func (n *Network) leavesNoWayInto(d spec.Cluster) bool {
	if n == nil || !d.Pool.InheritsNetwork {
		return false
	}
	return n.SSHVia == machines.ViaExternal && d.Cloud.SSHVia == "" && !d.Cloud.External
}

// complete returns the machines of the pool d, with the settings that it leaves to the cluster. n may be nil. A pool that names a
// zone and a network for each node, as all in the states of 0.5.0 do, inherits only the labels.
func (n *Network) complete(d spec.Cluster) (completed *machines.Cluster, inheritsNetwork bool) {
	if n == nil || d.Cloud == nil {
		return d.Cloud, false
	}
	pool := *d.Cloud
	if len(n.Labels) > 0 {
		pool.Labels = maps.Clone(n.Labels)
		maps.Copy(pool.Labels, d.Cloud.Labels)
	}
	if len(pool.Zones) == 0 && len(d.Unplaced()) > 0 {
		pool.Zones = n.Zones
	}
	withSubnetwork := 0
	for _, node := range pool.Nodes {
		if node.Subnetwork != "" {
			withSubnetwork++
		}
	}
	if pool.Network != "" || withSubnetwork == len(pool.Nodes) {
		return &pool, false
	}
	pool.Network = n.Name
	pool.Subnetworks = n.Subnetworks
	if withSubnetwork == 0 && pool.SSHVia == "" && !pool.External && n.SSHVia != machines.ViaExternal {
		pool.SSHVia = n.SSHVia
	}
	if withSubnetwork == 0 && !d.Pool.SetsFirewall {
		pool.UnmanagedFirewall = n.UnmanagedFirewall
	}
	return new(pool.Canonical(d.Location.Project)), true
}
