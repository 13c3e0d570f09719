// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// kinds returns the platforms that the configuration sets. ok is false while any platform attribute is unknown.
func (m *Cluster) kinds() (given []config.Kind, ok bool) {
	for _, o := range []struct {
		kind config.Kind
		v    types.Object
	}{{config.OnLocal, m.Local}, {config.OnSSH, m.SSH}, {config.OnGCE, m.GCE}} {
		if o.v.IsUnknown() {
			return nil, false
		}
		if !o.v.IsNull() {
			given = append(given, o.kind)
		}
	}
	return given, true
}

// placeProblems validates the platform and machine attributes. Unknown values cause no errors.
func (m *Cluster) placeProblems() []problem.Error {
	given, ok := m.kinds()
	if !ok {
		return nil
	}
	if p := config.CheckOnePlatform(given); p != nil {
		return []problem.Error{*p}
	}
	all := m.otherPlatformProblems(given[0])
	switch given[0] {
	case config.OnSSH:
		all = append(all, m.machineProblems()...)
	case config.OnGCE:
		all = append(all, m.cloudProblems()...)
	}
	return all
}

// otherPlatformProblems returns an error for each attribute that is set but does not apply to platform k.
func (m *Cluster) otherPlatformProblems(k config.Kind) []problem.Error {
	var all []problem.Error
	said := func(at string, v attr.Value, of []config.Kind) {
		if v == nil || v.IsNull() {
			return
		}
		if p := config.CheckPlatformAttribute(at, of, k); p != nil {
			all = append(all, *p)
		}
	}
	cluster := map[string]attr.Value{"addresses": m.Addresses, "verify_incoming": m.VerifyIncoming, "provision": m.Provision, "provision_secrets": m.ProvisionSecrets}
	for at, of := range config.PlatformAttributes.Cluster {
		said(at, cluster[at], of)
	}
	for name, v := range m.Nodes.Elements() {
		node, _ := v.(types.Object) // the zero Object has no attributes
		for attribute, of := range config.PlatformAttributes.Node {
			said("nodes."+name+"."+attribute, node.Attributes()[attribute], of)
		}
	}
	disk := func(at string, o types.Object) {
		for attribute, of := range config.PlatformAttributes.Disk {
			said(at+"."+attribute, o.Attributes()[attribute], of)
		}
	}
	for i, v := range m.Stores.Elements() {
		store, _ := v.(types.Object)
		if o, ok := attribute[types.Object](store, "disk"); ok {
			disk(fmt.Sprintf("stores.%d.disk", i), o)
		}
	}
	disk("side_disk", m.SideDisk)
	slices.SortFunc(all, func(a, b problem.Error) int { return strings.Compare(a.Field, b.Field) })
	return all
}

// cloudProblems checks the name and the required attributes of a Compute Engine cluster. The platform validates the
// rest once all values are known.
func (m *Cluster) cloudProblems() []problem.Error {
	var all []problem.Error
	missing := func(at, why, next string) {
		all = append(all, problem.Error{Field: at, What: "Missing required argument", Why: why, Next: next})
	}
	if err := validate.CheckCloudName(m.Name.ValueString()); m.Name.ValueString() != "" && err != nil {
		all = append(all, problem.Error{Field: "name", What: "Invalid cluster name", Why: fmt.Sprintf("name = %q: it is the prefix of machine and disk names, and is %v", m.Name.ValueString(), err), Next: "Use another one."})
	}
	unsaid := func(o types.Object, name string) bool {
		v := o.Attributes()[name]
		return v != nil && v.IsNull()
	}
	for _, name := range slices.Sorted(maps.Keys(m.Nodes.Elements())) {
		node, ok := m.Nodes.Elements()[name].(types.Object)
		if !ok || node.IsNull() || node.IsUnknown() {
			continue
		}
		at := "nodes." + name + "."
		if unsaid(node, "zone") && unsaid(m.GCE, "zones") {
			missing(at+"zone", fmt.Sprintf("neither nodes.%s.zone nor gce.zones is set", name), "Set gce.zones, over which the nodes are spread, or the zone of every node.")
		}
		if unsaid(node, "machine_type") && unsaid(m.GCE, "machine_type") {
			missing(at+"machine_type", fmt.Sprintf("neither nodes.%s.machine_type nor gce.machine_type is set", name), "Set gce.machine_type, for example to n2-standard-4.")
		}
		if unsaid(node, "subnetwork") && unsaid(m.GCE, "network") {
			missing(at+"subnetwork", fmt.Sprintf("neither nodes.%s.subnetwork nor gce.network is set", name), "Set gce.network, or the subnetwork of every node.")
		}
	}
	return all
}

// machineProblems validates the machines of an SSH cluster.
func (m *Cluster) machineProblems() []problem.Error {
	machines := map[string]config.Connection{}
	var disks []problem.Error
	for _, name := range slices.Sorted(maps.Keys(m.Nodes.Elements())) {
		node, ok := m.Nodes.Elements()[name].(types.Object)
		if !ok || node.IsNull() || node.IsUnknown() {
			continue
		}
		reach := config.Connection{User: cmp.Or(optionalString(node, "user"), optionalString(m.SSH, "user")), Address: optionalString(node, "address"), ClusterAddress: optionalString(node, "cluster_address"), Port: 22}
		for _, o := range []types.Object{m.SSH, node} {
			if p, ok := attribute[types.Int64](o, "port"); ok {
				reach.Port = p.ValueInt64()
			}
		}
		machines[name] = reach
		if reach.Address != nil && !isClient(node) {
			disks = append(disks, m.diskProblems(name, node)...)
		}
	}
	return append(config.MachineProblems(machines), disks...)
}

// optionalString returns a string attribute of an object: nil if it is null, and config.Unknown if it is unknown.
func optionalString(o types.Object, name string) *string {
	v, ok := o.Attributes()[name].(types.String)
	switch {
	case !ok, v.IsUnknown():
		return config.Unknown
	case v.IsNull():
		return nil
	}
	return new(v.ValueString())
}

// diskProblems validates the disks of one machine.
func (m *Cluster) diskProblems(name string, node types.Object) []problem.Error {
	if m.Stores.IsUnknown() || m.SideDisk.IsUnknown() {
		return nil
	}
	stores := m.Stores.Elements()
	count := max(len(stores), 1)
	own, _ := node.Attributes()["stores"].(types.List)
	if p := config.CheckDiskCount(name, len(own.Elements()), count); p != nil {
		return []problem.Error{*p}
	}
	var disks []config.DiskAt
	add := func(at, ownAt string, cluster, own types.Object) {
		o, ok := attribute[types.Object](own, "match")
		if v := own.Attributes()["match"]; v != nil && v.IsUnknown() {
			return
		}
		if ok {
			at = ownAt
		} else if o, ok = attribute[types.Object](cluster, "match"); !ok {
			return
		}
		if match, known := matchOf(o); known {
			disks = append(disks, config.DiskAt{Field: at, Match: match})
		}
	}
	for i := range count {
		var cluster, mine types.Object
		if i < len(stores) {
			store, _ := stores[i].(types.Object)
			cluster, _ = attribute[types.Object](store, "disk")
		}
		if i < len(own.Elements()) {
			mine, _ = own.Elements()[i].(types.Object)
		}
		add(fmt.Sprintf("stores.%d.disk", i), fmt.Sprintf("nodes.%s.stores.%d", name, i), cluster, mine)
	}
	side, _ := attribute[types.Object](node, "side_disk")
	add("side_disk", "nodes."+name+".side_disk", m.SideDisk, side)
	return config.CheckDistinctDevices(name, disks)
}

// matchOf decodes a "match" object. ok is false if any part of it is unknown.
func matchOf(o types.Object) (match agentapi.DiskMatch, ok bool) {
	for _, v := range o.Attributes() {
		if v.IsUnknown() {
			return match, false
		}
	}
	text := func(name string) string {
		v, _ := attribute[types.String](o, name)
		return v.ValueString()
	}
	size, _ := attribute[types.Int64](o, "size_bytes")
	return agentapi.DiskMatch{Name: text("name"), Serial: text("serial"), WWN: text("wwn"), ByID: text("by_id"), SizeBytes: size.ValueInt64()}, true
}
