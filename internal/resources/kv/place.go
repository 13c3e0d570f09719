// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A configuration can identify a cluster by local or by location, each with or without cluster_id. An import cannot see
// which form the configuration uses, so it writes all of them to the state. A plan keeps those that the configuration
// omits for as long as they refer to the same cluster.

// foundKey is a private state key. It marks a cluster_id that an import discovered, rather than one that the
// configuration requires.
const foundKey = "found"

// clusterRef holds the attributes that identify the cluster. They may be unknown.
type clusterRef struct {
	local     types.Object
	location  types.String
	id        types.String
	endpoints types.Map
}

// attributes is a configuration, a plan or a state.
type attributes interface {
	GetAttribute(ctx context.Context, at path.Path, target any) diag.Diagnostics
}

func clusterRefOf(ctx context.Context, from attributes, ds *diag.Diagnostics) (w clusterRef) {
	ds.Append(from.GetAttribute(ctx, path.Root("local"), &w.local)...)
	ds.Append(from.GetAttribute(ctx, path.Root("location"), &w.location)...)
	ds.Append(from.GetAttribute(ctx, path.Root("cluster_id"), &w.id)...)
	ds.Append(from.GetAttribute(ctx, path.Root("endpoints"), &w.endpoints)...)
	return w
}

// place returns the cluster's location. known is false if the attributes are unknown or only endpoints are used.
func (w clusterRef) place(ctx context.Context) (l spec.Location, known bool) {
	if w.local.IsUnknown() || w.location.IsUnknown() || w.local.IsNull() && w.location.IsNull() {
		return l, false
	}
	var local *env.LocalObject
	if !w.local.IsNull() {
		if w.local.Attributes()["directory"].IsUnknown() {
			return l, false
		}
		if w.local.As(ctx, &local, basetypes.ObjectAsOptions{}).HasError() {
			return l, false
		}
	}
	l, err := env.LocationOf(local, w.location)
	return l, err == nil
}

// target returns the attributes with a location in place of local.
func (w clusterRef) target(ctx context.Context) env.Target {
	t := env.Target{ClusterID: w.id, Endpoints: w.endpoints}
	l, known := w.place(ctx)
	switch {
	case known:
		t.Location = types.StringValue(l.String())
	case !w.local.IsNull() || !w.location.IsNull():
		t.Location = types.StringUnknown()
	}
	return t
}

// problem returns an error if the attributes are incomplete or conflict with each other.
func (w clusterRef) problem(ctx context.Context) *problem.Error {
	const next = "Set one of them: location = holdfast_cluster.NAME.location works for every cluster."
	if w.local.IsUnknown() || w.location.IsUnknown() || w.endpoints.IsUnknown() {
		return nil
	}
	switch local, location, endpoints := !w.local.IsNull(), !w.location.IsNull(), !w.endpoints.IsNull(); {
	case !local && !location && !endpoints && !w.id.IsNull():
		return &problem.Error{Field: "cluster_id", What: "The key's cluster is missing or ambiguous", Why: "cluster_id is set without local or location", Next: next}
	case endpoints && (local || location):
		return &problem.Error{Field: "endpoints", What: "The key's cluster is missing or ambiguous", Why: "endpoints is set together with local or location", Next: next}
	case local && location:
		a, aKnown := clusterRef{local: w.local}.place(ctx)
		b, bKnown := clusterRef{location: w.location}.place(ctx)
		if aKnown && bKnown && a.String() != b.String() {
			return &problem.Error{Field: "location", What: "The key's cluster is missing or ambiguous", Why: fmt.Sprintf("local is %s, and location is %s", a, b), Next: next}
		}
	}
	return nil
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	w := clusterRefOf(ctx, req.Config, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	if p := w.problem(ctx); p != nil {
		resp.Diagnostics.Append(diags.Error(*p))
	}
}

// ModifyPlan implements resource.ResourceWithModifyPlan. It keeps the omitted attributes that refer to the same
// cluster, and checks who owns the key.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		r.planKey(ctx, req, resp) // a destroy
		return
	}
	given := clusterRefOf(ctx, req.Config, &resp.Diagnostics)
	if given.local.IsNull() && given.location.IsNull() && given.endpoints.IsNull() {
		r.env.RequireEndpoints(&resp.Diagnostics)
	}
	none := clusterRef{local: types.ObjectNull(given.local.AttributeTypes(ctx)), location: types.StringNull(), id: types.StringNull()}
	was := none
	created := req.State.Raw.IsNull()
	if !created {
		was = clusterRefOf(ctx, req.State, &resp.Diagnostics)
	}
	if resp.Diagnostics.HasError() {
		return
	}
	next, known := given.place(ctx)
	last, there := was.place(ctx)
	open := !known && (!given.local.IsNull() || !given.location.IsNull())
	switch {
	case open: // the omitted attributes are unknown until the location is known
		was = clusterRef{local: types.ObjectUnknown(given.local.AttributeTypes(ctx)), location: types.StringUnknown(), id: types.StringUnknown()}
	case created && known:
		was.location = types.StringValue(next.String())
		if !next.Remote() {
			was.local = types.ObjectValueMust(given.local.AttributeTypes(ctx), map[string]attr.Value{"directory": types.StringValue(next.Directory)})
		}
	case !known, !there, next.String() != last.String():
		was = none
	}
	set := func(name string, configured bool, value any) {
		if !configured {
			resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root(name), value)...)
		}
	}
	set("local", !given.local.IsNull(), was.local)
	set("location", !given.location.IsNull(), was.location)
	set("cluster_id", !given.id.IsNull(), was.id)
	if !created {
		keys.PlanIndex(ctx, req, resp)
	}
	if !given.id.IsNull() {
		resp.Diagnostics.Append(resp.Private.SetKey(ctx, foundKey, []byte("false"))...)
	}
	r.planKey(ctx, req, resp)
}

// planKey passes the state and the configuration to keys.Plan.
func (r *Resource) planKey(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	var state *keys.State
	if !req.State.Raw.IsNull() {
		var was model
		ds.Append(req.State.Get(ctx, &was)...)
		state = &keys.State{Scope: was.scope(), Had: was.held()}
	}
	var config *keys.Config
	if !req.Plan.Raw.IsNull() {
		var m model // it cannot hold an unknown local, so the attributes are read one by one
		for name, field := range map[string]any{"key": &m.Key, "partition": &m.Partition, "flags": &m.Flags, "value": &m.Value, "value_base64": &m.ValueBase64} {
			ds.Append(req.Plan.GetAttribute(ctx, path.Root(name), field)...)
		}
		m.readWriteOnly(ctx, req.Config, ds)
		config = &keys.Config{Scope: m.scope(), Want: m.want(nil)}
		config.Target = clusterRefOf(ctx, req.Config, ds).target(ctx)
	}
	keys.Plan(ctx, r.env, req, resp, state, config)
}

// clusterIDImported reports whether the state's cluster_id was discovered by an import.
func clusterIDImported(ctx context.Context, from interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
}, ds *diag.Diagnostics) bool {
	b, d := from.GetKey(ctx, foundKey)
	ds.Append(d...)
	return string(b) == "true"
}
