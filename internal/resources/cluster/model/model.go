// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package model declares the schema of holdfast_cluster, validates a configuration, and converts it to a spec.Cluster.
//
// Any value of a configuration may be unknown until the apply. Validation skips the rules that depend on such a value,
// and [Assume] substitutes another for it. The package never contacts a cluster.
package model

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Cluster is a configuration, plan or state of holdfast_cluster.
type Cluster struct {
	optionValues

	ID           types.String `tfsdk:"id"`
	Name         types.String `tfsdk:"name"`
	Local        types.Object `tfsdk:"local"`
	SSH          types.Object `tfsdk:"ssh"`
	GCE          types.Object `tfsdk:"gce"`
	Nodes        types.Map    `tfsdk:"nodes"`
	MovedToPool  types.List   `tfsdk:"moved_to_pool"`
	Ports        types.Object `tfsdk:"ports"`
	HTTPHosts    types.List   `tfsdk:"http_hosts"`
	Stores       types.List   `tfsdk:"stores"`
	SideDisk     types.Object `tfsdk:"side_disk"`
	RaftLogStore types.Object `tfsdk:"raft_logstore"`
	WALFailover  types.Object `tfsdk:"wal_failover"`
	Settings     types.Map    `tfsdk:"settings"`
	Backup       types.Object `tfsdk:"backup"`
	Log          types.Object `tfsdk:"log"`
	Server       types.Object `tfsdk:"server"`
	TLS          types.Object `tfsdk:"tls"`
	Provision    types.List   `tfsdk:"provision"`
	Sums         types.Map    `tfsdk:"provision_sha256"`
	// ProvisionSecrets is write-only: it is null in plans and states.
	ProvisionSecrets   types.Map      `tfsdk:"provision_secrets"`
	GossipKey          types.String   `tfsdk:"gossip_key"`       // write-only
	DNSToken           types.String   `tfsdk:"dns_token"`        // write-only
	TLSCertificates    types.Map      `tfsdk:"tls_certificates"` // write-only
	SecretsVersion     types.String   `tfsdk:"provision_secrets_version"`
	DeletionProtection types.Bool     `tfsdk:"deletion_protection"`
	Binary             types.String   `tfsdk:"binary"`
	BinaryVersion      types.String   `tfsdk:"binary_version"`
	Rollout            types.Object   `tfsdk:"rollout"`
	RebootTrigger      types.String   `tfsdk:"reboot_trigger"`
	RestoreFrom        types.String   `tfsdk:"restore_from"`
	RestoreIdentity    types.String   `tfsdk:"restore_identity"` // write-only
	RestoreKeepACLs    types.Bool     `tfsdk:"restore_keep_acls"`
	Timeouts           timeouts.Value `tfsdk:"timeouts"`
	Location           types.String   `tfsdk:"location"`
	Endpoints          types.Map      `tfsdk:"endpoints"`
	Instances          types.Map      `tfsdk:"instances"`
	NetworkTag         types.String   `tfsdk:"network_tag"`
	CACertificate      types.String   `tfsdk:"ca_certificate"`
	ReadyNodes         types.List     `tfsdk:"ready_nodes"`
	Pending            types.List     `tfsdk:"pending"`
	PlannedOperations  types.List     `tfsdk:"planned_operations"`
	Effective          types.Map      `tfsdk:"effective"`
}

// decode converts an object, map or list to a Go value. ok is false if the value is null or not fully known.
func decode[T any](ctx context.Context, v attr.Value, diags *diag.Diagnostics) (t T, ok bool) {
	if v.IsNull() || !FullyKnown(ctx, v) {
		return t, false
	}
	var ds diag.Diagnostics
	switch v := v.(type) {
	case types.Object:
		ds = v.As(ctx, &t, basetypes.ObjectAsOptions{})
	case types.Map:
		ds = v.ElementsAs(ctx, &t, false)
	case types.List:
		ds = v.ElementsAs(ctx, &t, false)
	default:
		return t, false
	}
	diags.Append(ds...)
	return t, !ds.HasError()
}

// read is like decode, but stores the result in *into.
func read[T any](ctx context.Context, v attr.Value, into *T, diags *diag.Diagnostics) (ok bool) {
	*into, ok = decode[T](ctx, v, diags)
	return ok
}

// refused returns the diagnostic for an invalid configuration.
func refused(what string, err error) diag.Diagnostic { return diags.Error(problem.From(what, err, "")) }

// Desired converts the configuration to a spec.Cluster. ok is false while any part of it is unknown.
func (m *Cluster) Desired(ctx context.Context, diags *diag.Diagnostics) (d spec.Cluster, ok bool) {
	c := config.Cluster{Name: m.Name.ValueString(), Binary: m.Binary.ValueString(),
		DeletionProtection: m.DeletionProtection.IsUnknown() || m.DeletionProtection.ValueBool()}
	c.RestoreFrom, c.RestoreKeepACLs = m.RestoreFrom.ValueString(), m.RestoreKeepACLs.ValueBool()
	c.RebootTrigger = m.RebootTrigger.ValueString()
	known := !m.RestoreFrom.IsUnknown() && !m.RestoreKeepACLs.IsUnknown() && !m.Name.IsUnknown() && !m.Name.IsNull() && !m.Settings.IsUnknown() && !m.Binary.IsUnknown()
	known = known && !m.RebootTrigger.IsUnknown()
	part := func(ok bool) { known = known && ok }

	c.BinaryVersion = m.BinaryVersion.ValueString()
	part(!m.BinaryVersion.IsUnknown())
	c.Options, ok = m.options(ctx, diags)
	part(ok)
	part(m.decodePlatform(ctx, &c, diags))
	part(read(ctx, m.Nodes, &c.Nodes, diags))
	part(read(ctx, m.Ports, &c.Ports, diags))
	part(read(ctx, m.Stores, &c.Stores, diags))
	part(read(ctx, m.SideDisk, &c.SideDisk, diags))
	part(read(ctx, m.RaftLogStore, &c.RaftLogStore, diags))
	part(read(ctx, m.WALFailover, &c.WALFailover, diags))
	part(read(ctx, m.Log, &c.Log, diags))
	part(read(ctx, m.Server, &c.Server, diags))
	for _, optional := range []struct {
		v    attr.Value
		read func() bool
	}{
		{m.TLS, func() bool { c.TLS = new(config.TLS); return read(ctx, m.TLS, c.TLS, diags) }},
		{m.Backup, func() bool { c.Backup = new(config.Backup); return read(ctx, m.Backup, c.Backup, diags) }},
		{m.Rollout, func() bool { c.Rollout = new(config.Rollout); return read(ctx, m.Rollout, c.Rollout, diags) }},
		{m.Provision, func() bool { return read(ctx, m.Provision, &c.Provision, diags) }},
		{m.Settings, func() bool { return read(ctx, m.Settings, &c.Settings, diags) }},
		{m.MovedToPool, func() bool { return read(ctx, m.MovedToPool, &c.MovedToPool, diags) }},
		{m.HTTPHosts, func() bool { return read(ctx, m.HTTPHosts, &c.HTTPHosts, diags) }},
	} {
		if !optional.v.IsNull() {
			part(optional.read())
		}
	}
	if !known || c.GCE != nil && m.DeletionProtection.IsUnknown() {
		return spec.Cluster{}, false
	}
	d, err := c.Spec()
	if err != nil {
		diags.Append(refused("The configuration cannot be read", err))
		return spec.Cluster{}, false
	}
	d.Provision = steps.WithSums(d.Provision, m.Sums)
	return d, true
}

// decodePlatform decodes the platform attribute (local, gce or ssh) into c.
func (m *Cluster) decodePlatform(ctx context.Context, c *config.Cluster, diags *diag.Diagnostics) (ok bool) {
	switch {
	case !m.Local.IsNull():
		c.Local = new(config.Local)
		return read(ctx, m.Local, c.Local, diags)
	case !m.GCE.IsNull():
		c.GCE = new(config.GCE)
		return read(ctx, m.GCE, c.GCE, diags)
	}
	c.SSH = new(config.SSH)
	return read(ctx, m.SSH, c.SSH, diags)
}

// DesiredLocation returns the cluster's location. ok is false while it is unknown.
func (m *Cluster) DesiredLocation(ctx context.Context, diags *diag.Diagnostics) (l spec.Location, ok bool) {
	if !m.GCE.IsNull() { // the other attributes of gce may be unknown
		project, _ := m.GCE.Attributes()["project"].(types.String)
		ok = !project.IsNull() && !project.IsUnknown()
		return spec.Location{Project: project.ValueString(), Cluster: m.Name.ValueString()}, ok && !m.Name.IsUnknown()
	}
	var c config.Cluster
	if ok = m.decodePlatform(ctx, &c, diags); ok && c.SSH != nil {
		ok = read(ctx, m.Nodes, &c.Nodes, diags)
	}
	if !ok {
		return l, false
	}
	l, err := c.Location()
	if err != nil {
		diags.Append(refused("The location of the cluster cannot be read", err))
	}
	return l, err == nil
}

// ServerLocation returns the attribute location, which is unknown if a part of it is. It omits client nodes, so that their changes
// reach no dependent resource. Those that the previous value names stay, because releases up to 0.4 listed all nodes.
func (m *Cluster) ServerLocation(ctx context.Context, previous types.String, diags *diag.Diagnostics) types.String {
	servers := *m
	if !m.SSH.IsNull() && !m.Nodes.IsUnknown() {
		was, _ := spec.ParseLocation(previous.ValueString()) // a new cluster has none
		nodes := m.Nodes.Elements()
		maps.DeleteFunc(nodes, func(name string, v attr.Value) bool {
			node, _ := v.(types.Object)
			_, listed := was.Machines[name]
			return !listed && types.BoolValue(false).Equal(node.Attributes()["server"])
		})
		for name, v := range nodes {
			nodes[name] = loginOf(ctx, v)
		}
		servers.Nodes = types.MapValueMust(m.Nodes.ElementType(ctx), nodes)
	}
	if where, ok := servers.DesiredLocation(ctx, diags); ok {
		return types.StringValue(where.String())
	}
	return types.StringUnknown()
}

// loginOf returns a node without the attributes that are no part of a location, so that these may be unknown.
func loginOf(ctx context.Context, v attr.Value) attr.Value {
	node, _ := v.(types.Object)
	if node.IsNull() || node.IsUnknown() {
		return v
	}
	all := node.Attributes()
	for name, kind := range node.AttributeTypes(ctx) {
		switch name {
		case "server", "address", "cluster_address", "port", "user", "host_keys", "instance_id":
		case "voter": // it cannot be null
			all[name] = types.BoolValue(true)
		default:
			all[name], _ = kind.ValueFromTerraform(ctx, tftypes.NewValue(kind.TerraformType(ctx), nil)) // null fits every type
		}
	}
	return types.ObjectValueMust(node.AttributeTypes(ctx), all)
}

// FullyKnown reports whether a value has no unknown parts.
func FullyKnown(ctx context.Context, v attr.Value) bool {
	raw, err := v.ToTerraformValue(ctx)
	return err == nil && raw.IsFullyKnown()
}

// SecretsOf decodes provision_secrets. The result must be sent only to the agents.
func SecretsOf(ctx context.Context, given types.Map, ds *diag.Diagnostics) agentapi.Secrets {
	if given.IsNull() || given.IsUnknown() {
		return nil
	}
	secrets := agentapi.Secrets{}
	ds.Append(given.ElementsAs(ctx, (*map[string]string)(&secrets), false)...)
	return secrets
}
