// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ImportState implements resource.ResourceWithImportState. The ID is LOCATION#POOL. Over SSH, that location also lists the
// machines of the pool.
func (r *Pool) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	ds := &resp.Diagnostics
	f, servers, err := r.find(ctx, req.ID)
	if err != nil {
		ds.Append(diags.Error(problem.From("The pool cannot be imported", err, "This step changed nothing.")))
		return
	}
	// The attributes are first set in the state of a cluster, which has the types of package config.
	whole := tfsdk.State{Schema: model.Schema(ctx)}
	whole.Raw = tftypes.NewValue(whole.Schema.Type().TerraformType(ctx), nil)
	for name, value := range f.poolAttributes() {
		ds.Append(whole.SetAttribute(ctx, path.Root(name), value)...)
	}
	resp.State.Raw = project(whole.Raw, resp.State.Schema.Type().TerraformType(ctx))
	ds.Append(model.ImportOptions(ctx, f.Options, &resp.State)...)
	for name, value := range map[string]any{"location": servers.String(), "cluster_id": f.id, "planned_operations": []string{}, "unready_nodes": []string{},
		"batch_size": config.PoolBatchSize, "max_failures": 0, "node_timeout": config.PoolNodeTimeout} {
		ds.Append(resp.State.SetAttribute(ctx, path.Root(name), value)...)
	}
}

// find reconstructs a pool from the specs of its nodes, and returns it with the location of its cluster.
func (r *Pool) find(ctx context.Context, id string) (*importedCluster, spec.Location, error) {
	text, pool, ok := spec.CutLocation(id)
	if !ok {
		return nil, spec.Location{}, fmt.Errorf("%q names no pool: write LOCATION#POOL", id)
	}
	where, err := spec.ParseLocation(text)
	if err != nil {
		return nil, where, err
	}
	found, err := r.shared.env.Reach(ctx, where, "")
	if err != nil {
		return nil, where, err
	}
	nodes := found.Nodes(ctx)
	maps.DeleteFunc(nodes, func(_ string, n observe.Node) bool { return spec.PoolOf(n.Status.Spec) != pool })
	if len(nodes) == 0 {
		return nil, where, &problem.Cause{What: "no node of the pool " + pool + " responds", Why: "no agent at that location reports the pool",
			Next: "Check the name. Over SSH, add the machines of the pool to the location."}
	}
	s := nodes[nodes.Names()[0]].Status.Spec
	delete(s.NodeMeta, platform.PoolKey)
	f := &importedCluster{id: found.ID, Cluster: spec.Cluster{Name: pool, Nodes: map[string]spec.Node{}, Options: s.Options, Ports: s.Ports.Declared(s.ConsulAgent),
		HTTPHosts: s.HTTPHosts, Log: s.Log, ServerRules: s.ServerRules, TLS: s.TLS, Provision: s.Provision}}
	for name := range nodes {
		f.Nodes[name] = spec.Node{Client: true}
	}
	f.nodes = f.objects()
	if at, ok := found.Platform.(*gce.Platform); ok {
		err = f.onCloud(ctx, at, where)
	}
	f.setLocation(where.Where(func(name string) bool { return f.Nodes[name].Client }))
	return f, where.Where(func(name string) bool { return !f.Nodes[name].Client }), err
}

// poolAttributes returns the values that an imported pool shares with the schema of a cluster, except for the options.
func (f *importedCluster) poolAttributes() map[string]any {
	rules := f.ServerRules
	all := map[string]any{"name": f.Name, "nodes": f.nodes, "log": config.LogOf(f.Log), "http_hosts": f.HTTPHosts,
		"server": config.Server{LeaveOnTerminate: rules.LeaveOnTerminate, SkipLeaveOnInterrupt: !rules.LeaveOnInterrupt, RejoinAfterLeave: rules.RejoinAfterLeave}}
	if f.Location.Project != "" {
		all["gce"] = f.gce
	}
	if f.Location.Machines != nil {
		all["ssh"] = f.ssh
	}
	if f.Ports.DNS != 0 {
		all["ports"] = config.Ports{DNS: new(int64(f.Ports.DNS))}
	}
	if t := f.TLS; t != nil && (len(t.Hosts) > 0 || t.Rotation != "") {
		all["tls"] = config.TLS{Hosts: t.Hosts, CertificateRotation: nonDefault(t.Rotation, "")}
	}
	var done []steps.OnNode
	for _, s := range f.Provision {
		done = append(done, steps.Of(s))
	}
	all["provision"] = done
	return all
}

// project converts a value to a type whose objects have other attributes. Those that the value lacks are null.
func project(v tftypes.Value, to tftypes.Type) tftypes.Value {
	if v.IsNull() {
		return tftypes.NewValue(to, nil)
	}
	var members map[string]tftypes.Value
	if v.As(&members) != nil {
		return v
	}
	kept := map[string]tftypes.Value{}
	switch to := to.(type) {
	case tftypes.Object:
		for name, t := range to.AttributeTypes {
			kept[name] = project(members[name], t)
		}
	case tftypes.Map:
		for key, member := range members {
			kept[key] = project(member, to.ElementType)
		}
	}
	return tftypes.NewValue(to, kept)
}
