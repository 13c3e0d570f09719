// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Describe reconstructs a cluster's configuration, except for its location and settings, from its machines and agents.
// At least one server's agent must respond with a spec. An unreachable node is assumed to use the most common log store
// configuration.
func Describe(name string, machines map[string]platform.Machine, nodes observe.Nodes) (spec.Cluster, error) {
	d := spec.Cluster{Name: name, Nodes: map[string]spec.Node{}}
	var told *agentapi.Spec
	var errs []error
	logs := map[string]options.RaftLogStore{}
	for _, n := range nodes.Names() {
		st := nodes[n].Status
		switch {
		case !nodes[n].Reachable():
			errs = append(errs, fmt.Errorf("node %s: %w", n, nodes[n].Err))
		case st.Spec == nil:
			errs = append(errs, fmt.Errorf("node %s: its agent has no spec", n))
		case st.Spec.IsClient():
			errs = append(errs, fmt.Errorf("node %s: it is a client, and has no information about stores", n))
		default:
			logs[n] = st.Spec.RaftLogStore
			told = cmp.Or(told, st.Spec)
		}
	}
	if len(nodes) == 0 {
		errs = append(errs, errors.New("no node has been created yet"))
	}
	if told == nil {
		return d, &problem.Error{What: "The cluster cannot be imported", Why: "no agent reported the spec of its node: " + errors.Join(errs...).Error(),
			Next: "Start an agent of the cluster, or apply a configuration with the same name and location, which adopts the cluster."}
	}
	d.Ports, d.FailoverMode, d.Log, d.ServerRules = told.Ports, told.WALFailover.Mode, told.Log, told.ServerRules
	d.TLS, d.Provision, d.HTTPHosts, d.Backup = told.TLS, told.Provision, told.HTTPHosts, told.Backup
	d.Options = told.Options
	if pki := nodes[told.Node].Status.PKI; pki != nil {
		d.CARotation, _, _ = strings.Cut(pki.CARotation, "+") // the suffix was added by rotation.Continue, not by the user
	}
	common := MostCommon(logs)
	for _, s := range told.Servers {
		node := spec.Node{Voter: s.Voter, LogStore: common, Stores: make([]platform.Device, len(told.Stores))}
		if log, ok := logs[s.Name]; ok {
			node.LogStore = log
		}
		if own := nodes[s.Name].Status.Spec; own != nil {
			node.Locality = own.Locality
			for i, st := range own.Stores[:min(len(own.Stores), len(node.Stores))] {
				node.Stores[i] = deviceIn(st.Disk)
			}
			if own.SideDisk != nil {
				node.SideDisk = deviceIn(own.SideDisk.Disk)
			}
		}
		d.Nodes[s.Name] = node
	}
	for _, c := range told.Clients {
		d.Nodes[c.Name] = spec.Node{Client: true}
	}
	m := machines[told.Node]
	d.SideDiskGB = m.SideDisk.SizeBytes / spec.GiB
	if side := told.SideDisk; side != nil && side.Disk != nil {
		d.SideDiskGB = side.Disk.MinSizeBytes / spec.GiB
	}
	d.SideDiskGB = max(d.SideDiskGB, spec.MinSideDiskGB)
	for i, st := range told.Stores {
		s := spec.Store{FileSystem: spec.Ext4, Attrs: st.Attrs}
		if i < len(m.Stores) {
			s.SizeGB = m.Stores[i].SizeBytes / spec.GiB
			s.FileSystem = cmp.Or(m.Stores[i].FileSystem, s.FileSystem)
		}
		if st.Disk != nil { // on an existing machine, the spec records the configured size
			s.SizeGB, s.FileSystem = st.Disk.MinSizeBytes/spec.GiB, st.Disk.FileSystem
		}
		d.Stores = append(d.Stores, s)
	}
	return d, nil
}

// deviceIn returns the device selector of a disk in a spec.
func deviceIn(d *agentapi.Disk) platform.Device {
	if d == nil {
		return platform.Device{}
	}
	return platform.Device{Match: d.Match, Wipe: d.Wipe, AllowEphemeral: d.AllowEphemeral}
}

// MostCommon returns the most frequent value in the map. A tie goes to the value whose key sorts first.
func MostCommon[T comparable](of map[string]T) T {
	var best T
	most := 0
	for _, name := range slices.Sorted(maps.Keys(of)) {
		n := 0
		for _, v := range of {
			if v == of[name] {
				n++
			}
		}
		if n > most {
			best, most = of[name], n
		}
	}
	return best
}
