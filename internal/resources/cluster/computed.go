// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// The maps "effective" and "endpoints" are planned node by node. If a whole map were unknown, Terraform could replace
// every resource that depends on one of its elements.

// planComputed sets the computed attributes to their values after a successful apply. moved are the nodes that get another address.
func planComputed(ctx context.Context, m, was *model.Cluster, want spec.Cluster, now map[string]effectiveNode, specs map[string]*agentapi.Spec, moved []string) diag.Diagnostics {
	var ds, d diag.Diagnostics
	m.ReadyNodes, d = types.ListValueFrom(ctx, types.StringType, want.Names())
	ds.Append(d...)
	m.Pending, d = types.ListValueFrom(ctx, types.StringType, []string{})
	ds.Append(d...)
	m.Endpoints = plannedEndpoints(was, want.Names(), func(name string) bool { return !slices.Contains(moved, name) })
	planInstances(m, was)

	grows := slices.ContainsFunc(want.Names(), func(name string) bool { return !now[name].created(want.Nodes[name].Client) })
	known := map[string]effectiveNode{}
	for _, name := range want.Names() {
		n, client := now[name], want.Nodes[name].Client
		// Only the spec has the directories that a log fails over to. No spec exists while a machine is missing.
		sidesUnknown := specs[name] == nil && !client && (n.WALFailover.Mode != want.FailoverMode || grows && len(n.SpecDifferences) > 0)
		if n.created(client) && !sidesUnknown {
			known[name] = planned(want, name, n, specs[name])
		}
	}
	m.Effective = plannedEffective(ctx, want.Names(), known, &ds)
	return ds
}

// plannedEndpoints keeps the endpoint of each node that stays at its address. The others are unknown.
func plannedEndpoints(was *model.Cluster, names []string, stays func(name string) bool) types.Map {
	before, after := was.Endpoints.Elements(), map[string]attr.Value{}
	for _, name := range names {
		after[name] = types.StringUnknown()
		if url, ok := before[name]; ok && stays(name) {
			after[name] = url
		}
	}
	return types.MapValueMust(types.StringType, after)
}

// plannedEffective returns the planned "effective" map, with one element per name. Elements that known lacks are
// unknown.
func plannedEffective(ctx context.Context, names []string, known map[string]effectiveNode, ds *diag.Diagnostics) types.Map {
	attributes := model.EffectiveType.ElemType.(types.ObjectType).AttrTypes //nolint:forcetypeassert // the elements of a nested map are objects
	all := map[string]attr.Value{}
	for _, name := range names {
		all[name] = types.ObjectUnknown(attributes)
		if n, ok := known[name]; ok {
			v, d := types.ObjectValueFrom(ctx, attributes, n)
			ds.Append(d...)
			all[name] = v
		}
	}
	v, d := types.MapValue(model.EffectiveType.ElemType, all)
	ds.Append(d...)
	return v
}

// unrepairableKey holds, in the private state, the nodes that the last refresh found not ready for reasons that an
// apply cannot change.
const unrepairableKey = "unrepairable"

// keepUnrepairable leaves ready_nodes as it is if it is the plan's only change, and an apply cannot make any of the
// missing nodes ready. The refresh has warned about them.
func keepUnrepairable(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	unrepairable, _ := load[[]string](ctx, req.Private, unrepairableKey, &resp.Diagnostics)
	if len(unrepairable) == 0 {
		return
	}
	attribute := path.Root("ready_nodes")
	var was, planned types.List
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, attribute, &was)...)
	resp.Diagnostics.Append(resp.Plan.GetAttribute(ctx, attribute, &planned)...)
	for _, node := range planned.Elements() {
		if name, _ := node.(types.String); !slices.Contains(unrepairable, name.ValueString()) && !slices.ContainsFunc(was.Elements(), node.Equal) {
			return
		}
	}
	kept := resp.Plan
	resp.Diagnostics.Append(kept.SetAttribute(ctx, attribute, was)...)
	if kept.Raw.Equal(req.State.Raw) {
		resp.Plan = kept
	}
}
