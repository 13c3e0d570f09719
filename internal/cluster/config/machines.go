// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Unknown marks a string that is set but whose value is not known until apply. It is compared by pointer.
var Unknown = new(string)

// Connection holds the configured connection settings of a node's machine. Nil fields are unset. The caller fills in
// ssh.user and ssh.port as defaults.
type Connection struct {
	User, Address, ClusterAddress *string
	Port                          int64
}

// MachineProblems validates the connection settings of SSH machines.
func MachineProblems(machines map[string]Connection) []problem.Error {
	var all []problem.Error
	add := func(at, what, why, next string) {
		all = append(all, problem.Error{Field: at, What: what, Why: why, Next: next})
	}
	targets, addresses := map[string]string{}, map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		m, at := machines[name], "nodes."+name+"."
		if m.User == nil {
			add(at+"user", "No user", fmt.Sprintf("neither nodes.%s.user nor ssh.user is set", name), "Set ssh.user to root, or to a user with passwordless sudo.")
		}
		if m.Address == nil {
			add(at+"address", "No address", fmt.Sprintf("nodes.%s.address is not set, but the cluster is reached over SSH", name), "Write the name or IP address of the machine.")
			continue
		}
		cluster := m.ClusterAddress
		if m.Address != Unknown {
			if _, err := netip.ParseAddr(*m.Address); cluster == nil && err != nil {
				add(at+"cluster_address", "No IP address", fmt.Sprintf("nodes.%s.address = %q is a host name, but the servers identify each other by IP address", name, *m.Address),
					"Set cluster_address to the IP address at which the other machines reach it.")
			}
			target := net.JoinHostPort(spec.Normal(*m.Address), strconv.FormatInt(m.Port, 10))
			if other, ok := targets[target]; ok {
				add(at+"address", "Two nodes on one machine", fmt.Sprintf("nodes.%s and nodes.%s are both at %s", other, name, target), "Use a separate machine for each node.")
				continue
			}
			targets[target] = name
		}
		if cluster == nil {
			cluster = m.Address
		}
		if cluster != Unknown {
			text := spec.Normal(*cluster)
			if other, ok := addresses[text]; ok {
				add(at+"cluster_address", "Two nodes with the same address", fmt.Sprintf("nodes.%s and nodes.%s both have the cluster address %s", other, name, text), "Use a separate address for each node.")
				continue
			}
			addresses[text] = name
		}
	}
	return all
}

// DiskAt is a disk of a node, with the path of the attribute that selects its device.
type DiskAt struct {
	Field string
	Match agentapi.DiskMatch
}

// Disks returns a node's data disks, followed by its side disk.
func (c Cluster) Disks(node string) []DiskAt {
	n := c.Nodes[node]
	at := func(common, own string, disk Disk, device *Device) DiskAt {
		d := DiskAt{Field: common, Match: disk.device(device).Match}
		if device != nil && device.Match != nil {
			d.Field = own
		}
		return d
	}
	var all []DiskAt
	for i, s := range c.Stores {
		var own *Device
		if i < len(n.Stores) {
			own = &n.Stores[i]
		}
		all = append(all, at(fmt.Sprintf("stores.%d.disk", i), fmt.Sprintf("nodes.%s.stores.%d", node, i), s.Disk, own))
	}
	return append(all, at("side_disk", "nodes."+node+".side_disk", c.SideDisk, n.SideDisk))
}

// CheckDistinctDevices returns an error for each disk of a node that selects the same device as an earlier one.
func CheckDistinctDevices(node string, disks []DiskAt) []problem.Error {
	var all []problem.Error
	seen := map[agentapi.DiskMatch]string{}
	for _, d := range disks {
		if d.Match == (agentapi.DiskMatch{}) {
			continue
		}
		if other, twice := seen[d.Match]; twice {
			all = append(all, problem.Error{Field: d.Field + ".match", What: "One disk for two purposes",
				Why:  fmt.Sprintf("on node %s, %s.match and %s.match are identical", node, other, d.Field),
				Next: "Use a separate device for each store and for the side disk."})
			continue
		}
		seen[d.Match] = d.Field
	}
	return all
}

// CheckDiskCount returns an error if a node lists more disks than the cluster has stores.
func CheckDiskCount(node string, disks, stores int) *problem.Error {
	if disks <= stores {
		return nil
	}
	return &problem.Error{Field: "nodes." + node + ".stores", What: "More disks than stores",
		Why: fmt.Sprintf("nodes.%s.stores has %d disks, but every node has %d stores", node, disks, stores), Next: "Add stores, or remove disks."}
}
