// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// partialSpec returns a partial spec from the known values of a configuration, before Terraform fills in defaults. It is
// sufficient to detect contradictions and risky settings. Unknown values are replaced by ones that cause no
// diagnostics.
func (m *Cluster) partialSpec(ctx context.Context) spec.Cluster {
	d := spec.Cluster{FailoverMode: spec.Disabled, Nodes: map[string]spec.Node{}, Ports: agentapi.Ports{Server: 8300, HTTP: 8500}}
	d.Name = m.Name.ValueString()
	if directory, ok := attribute[types.String](m.Local, "directory"); ok {
		d.Location.Directory = directory.ValueString()
	}

	located := !m.Nodes.IsUnknown() // the locality of every server is known
	if m.Nodes.IsUnknown() {
		d.Nodes["?"] = spec.Node{Voter: true} // a single voter causes no diagnostics
	}
	for name, v := range m.Nodes.Elements() {
		n := spec.Node{Voter: true}
		if o, ok := v.(types.Object); ok {
			if t, ok := attribute[types.String](o, "data_disk_type"); ok && !m.GCE.IsNull() {
				if d.Cloud == nil {
					d.Cloud = &machines.Cluster{Nodes: map[string]machines.Node{}}
				}
				d.Cloud.Nodes[name] = machines.Node{DataDisk: t.ValueString()}
			}
			if b, ok := attribute[types.Bool](o, "voter"); ok {
				n.Voter = b.ValueBool()
			}
			var known bool
			n.Locality, known = m.localityOf(o)
			located = located && known
			if isClient(o) {
				n = spec.Node{Client: true}
			}
		}
		d.Nodes[name] = n
	}
	switch n := len(m.Stores.Elements()); {
	case m.Stores.IsUnknown(): // an empty list causes no diagnostics
	case n == 0:
		d.Stores = make([]spec.Store, 1)
	default:
		d.Stores = make([]spec.Store, n)
	}
	if s, ok := attribute[types.String](m.WALFailover, "mode"); ok {
		d.FailoverMode = s.ValueString()
	}
	if p, ok := attribute[types.Int64](m.Ports, "server"); ok {
		d.Ports.Server = int(p.ValueInt64())
	}
	if p, ok := attribute[types.Int64](m.Ports, "http"); ok {
		d.Ports.HTTP = int(p.ValueInt64())
	}
	if p, ok := attribute[types.Int64](m.Ports, "dns"); ok {
		d.Ports.DNS = int(p.ValueInt64())
	}
	if !m.SSH.IsNull() || !m.GCE.IsNull() || !m.TLS.IsNull() {
		d.Ports.HTTPS = 8501
		if p, ok := attribute[types.Int64](m.Ports, "https"); ok {
			d.Ports.HTTPS = int(p.ValueInt64())
		}
	}
	if b, ok := attribute[types.Bool](m.Server, "leave_on_terminate"); ok {
		d.ServerRules.LeaveOnTerminate = b.ValueBool()
	}
	var ds diag.Diagnostics // discarded: the settings' own validator reports errors
	d.Settings, _ = decode[map[string]string](ctx, m.Settings, &ds)
	d.Options, _ = m.options(ctx, &ds)
	if m.Datacenter.IsUnknown() { // its default would conflict with another datacenter of that name
		d.Options.OtherDatacenters = nil
	}
	if preferred := &d.Options.LeaderPlacement.PreferredLocality; !located && agentapi.CheckLocality("", *preferred) == nil {
		*preferred = "" // an unknown locality may turn out to match
	}
	return d
}

// localityOf returns the locality of a node, which may be empty, and whether it is known.
func (m *Cluster) localityOf(node types.Object) (locality string, known bool) {
	if l, ok := attribute[types.String](node, "locality"); ok {
		return l.ValueString(), true
	}
	if node.IsNull() || isClient(node) {
		return "", true
	}
	if node.IsUnknown() || node.Attributes()["locality"].IsUnknown() {
		return "", false
	}
	if m.GCE.IsNull() {
		return "", true
	}
	zone, known := attribute[types.String](node, "zone")
	return spec.LocalityOfZone(zone.ValueString()), known
}

// attribute returns an attribute of an object, and whether it is known and not null.
func attribute[T interface {
	IsNull() bool
	IsUnknown() bool
}](o types.Object, name string) (T, bool) {
	v, ok := o.Attributes()[name].(T)
	if !ok || v.IsNull() || v.IsUnknown() {
		var zero T
		return zero, false
	}
	return v, true
}
