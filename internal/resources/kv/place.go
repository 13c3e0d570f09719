// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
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

func clusterRefOf(o object) clusterRef {
	return clusterRef{
		local:     attribute[types.Object](o, "local"),
		location:  attribute[types.String](o, "location"),
		id:        attribute[types.String](o, "cluster_id"),
		endpoints: attribute[types.Map](o, "endpoints"),
	}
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
	w := clusterRefOf(readObject(ctx, req.Config, &resp.Diagnostics))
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
	prior := readObject(ctx, req.State, &resp.Diagnostics)
	if req.Plan.Raw.IsNull() {
		r.planKey(ctx, req, resp, prior, object{}, object{}) // a destroy
		return
	}
	configured := readObject(ctx, req.Config, &resp.Diagnostics)
	planned := readObject(ctx, req.Plan, &resp.Diagnostics)
	given := clusterRefOf(configured)
	if given.local.IsNull() && given.location.IsNull() && given.endpoints.IsNull() {
		r.env.RequireEndpoints(&resp.Diagnostics)
	}
	none := clusterRef{local: types.ObjectNull(given.local.AttributeTypes(ctx)), location: types.StringNull(), id: types.StringNull()}
	was := none
	created := req.State.Raw.IsNull()
	if !created {
		was = clusterRefOf(prior)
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
	for name, value := range map[string]attr.Value{"local": was.local, "location": was.location, "cluster_id": was.id} {
		if configured.values[name].IsNull() {
			planned.values[name] = value
		}
	}
	planned.write(ctx, &resp.Plan, &resp.Diagnostics)
	if !created {
		keys.PlanIndex(ctx, req, resp)
	}
	if !given.id.IsNull() {
		resp.Diagnostics.Append(resp.Private.SetKey(ctx, foundKey, []byte("false"))...)
	}
	r.planKey(ctx, req, resp, prior, configured, planned)
}

// planKey passes the state and the configuration to keys.Plan.
func (r *Resource) planKey(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, prior, configured, planned object) {
	var state *keys.State
	if !req.State.Raw.IsNull() {
		was := modelOf(ctx, prior, &resp.Diagnostics)
		state = &keys.State{Scope: was.scope(), Had: was.held()}
	}
	var config *keys.Config
	if !req.Plan.Raw.IsNull() {
		m := keyOf(planned)
		m.addWriteOnly(configured)
		config = &keys.Config{Scope: m.scope(), Want: m.want(nil)}
		config.Target = clusterRefOf(configured).target(ctx)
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
