// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pool

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/instances"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// An export is a computed map with an element for each node, which is null while the node has no machine. It is planned node by
// node, so that a change of the pool leaves the dependents of its other nodes alone, and for_each can use the keys.
type export struct {
	at            path.Path
	null, unknown attr.Value // elements
}

var (
	addressExport  = export{path.Root("node_addresses"), types.StringNull(), types.StringUnknown()}
	instanceExport = export{path.Root("instances"), types.ObjectNull(instances.Type.AttrTypes), types.ObjectUnknown(instances.Type.AttrTypes)}
)

// attributes is a plan or a state.
type attributes interface {
	GetAttribute(ctx context.Context, at path.Path, target any) diag.Diagnostics
}

// known returns the elements that have a value.
func (e export) known(ctx context.Context, from attributes, ds *diag.Diagnostics) map[string]attr.Value {
	var m types.Map
	ds.Append(from.GetAttribute(ctx, e.at, &m)...)
	all := m.Elements()
	maps.DeleteFunc(all, func(_ string, v attr.Value) bool { return v.IsNull() || v.IsUnknown() })
	return all
}

// value returns the map for the named nodes. Those that known lacks get the element missing.
func (e export) value(ctx context.Context, names []string, known map[string]attr.Value, missing attr.Value) types.Map {
	all := map[string]attr.Value{}
	for _, name := range names {
		all[name] = missing
		if v, ok := known[name]; ok {
			all[name] = v
		}
	}
	return types.MapValueMust(e.null.Type(ctx), all)
}

// planPlaces plans the exports of a pool that changes.
func planPlaces(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	var nodes types.Map
	ds.Append(req.Config.GetAttribute(ctx, path.Root("nodes"), &nodes)...)
	names := slices.Sorted(maps.Keys(nodes.Elements()))
	stay := model.StayingNodes(req.Config.Raw, req.State.Raw)
	at, err := spec.ParseLocation(cmp.Or(model.PoolOf(req.Config.Raw).ClusterLocation, model.PoolOf(req.State.Raw).ClusterLocation))
	locationUnknown := err != nil

	planned := func(e export) types.Map {
		var before types.Map
		ds.Append(req.State.GetAttribute(ctx, e.at, &before)...)
		// A state of 0.6.0 lacks the map until its next refresh, and the second plan may keep that state.
		if nodes.IsUnknown() || (before.IsNull() && !req.State.Raw.IsNull()) {
			return types.MapUnknown(e.null.Type(ctx))
		}
		kept := e.known(ctx, req.State, ds)
		maps.DeleteFunc(kept, func(name string, _ attr.Value) bool { return !stay[name] })
		return e.value(ctx, names, kept, e.unknown)
	}
	machines := types.MapNull(instances.Type)
	switch {
	case locationUnknown:
		machines = types.MapUnknown(instances.Type)
	case at.Project != "":
		machines = planned(instanceExport)
	}
	ds.Append(resp.Plan.SetAttribute(ctx, addressExport.at, planned(addressExport))...)
	ds.Append(resp.Plan.SetAttribute(ctx, instanceExport.at, machines)...)
}

// recordPlaces writes the observed exports into a state. A node keeps its last values unless the cloud has neither its machine nor
// its reserved address.
func recordPlaces(ctx context.Context, w *run.Pool, seen plan.Observation, state *tfsdk.State, ds *diag.Diagnostics) {
	onCloud := w.Want.Cloud != nil
	places, err := instances.WithReserved(ctx, w.Platform, w.ID, w.Want, seen.Machines)
	complete := onCloud && cmp.Or(err, seen.MachinesErr, seen.Unanswered) == nil
	set := func(e export, observed map[string]attr.Value) {
		all := map[string]attr.Value{}
		if !complete {
			all = e.known(ctx, *state, ds)
		}
		maps.Copy(all, observed)
		ds.Append(state.SetAttribute(ctx, e.at, e.value(ctx, w.Want.Names(), all, e.null))...)
	}

	addresses := map[string]attr.Value{}
	for name, m := range places {
		if m.Address != "" {
			addresses[name] = types.StringValue(m.Address)
		}
	}
	set(addressExport, addresses)
	if onCloud {
		set(instanceExport, instances.Of(w.Want, places))
	} else {
		ds.Append(state.SetAttribute(ctx, instanceExport.at, types.MapNull(instances.Type))...)
	}
}

// keepPlannedPlaces restores the elements that the plan has promised, as Terraform requires. They differ if a machine has lost an
// address that was not reserved.
func keepPlannedPlaces(ctx context.Context, planned tfsdk.Plan, state *tfsdk.State, ds *diag.Diagnostics) {
	moved := map[string]bool{}
	for _, e := range []export{addressExport, instanceExport} {
		observed := e.known(ctx, *state, ds)
		for name, promised := range e.known(ctx, planned, ds) {
			if now, exists := observed[name]; !exists || !promised.Equal(now) {
				moved[name] = true
				ds.Append(state.SetAttribute(ctx, e.at.AtMapKey(name), promised)...)
			}
		}
	}
	if len(moved) > 0 {
		ds.Append(diags.Warning(problem.Error{What: "The addresses of the pool are out of date",
			Why:  "these nodes no longer have the address or the instance that the plan showed: " + strings.Join(slices.Sorted(maps.Keys(moved)), ", "),
			Next: "Apply again, to update the resources that use them."}))
	}
}
