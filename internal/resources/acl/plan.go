// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
)

// claim is how a resource identifies its object in a plan.
type claim struct {
	kind string
	// had is the object's name in the state. wants is the planned one, or empty if it is unknown.
	had, wants string
	// renames means that another name updates the resource instead of replacing it.
	renames bool
	// loses is what does not come back if the object is deleted and created again, or empty.
	loses string
	// find returns the name of the existing object that a creation would meet, and whether it equals the configuration. It
	// returns api.ErrNoACL if no such object exists.
	find func(context.Context, *api.Client) (name string, equal bool, err error)
}

// planned reads the state and the plan into the models, unless they are null.
func planned(ctx context.Context, req resource.ModifyPlanRequest, was, is any, ds *diag.Diagnostics) {
	if !req.State.Raw.IsNull() {
		ds.Append(req.State.Get(ctx, was)...)
	}
	if !req.Plan.Raw.IsNull() {
		ds.Append(req.Plan.Get(ctx, is)...)
	}
}

// targetOf returns the target in a state or a configuration.
func targetOf(ctx context.Context, get func(context.Context, path.Path, any) diag.Diagnostics, ds *diag.Diagnostics) *env.Target {
	var t env.Target
	ds.Append(get(ctx, path.Root("location"), &t.Location)...)
	ds.Append(get(ctx, path.Root("cluster_id"), &t.ClusterID)...)
	ds.Append(get(ctx, path.Root("endpoints"), &t.Endpoints)...)
	return &t
}

// plan refuses a resource without a cluster, and one that conflicts with another resource. It returns the planned cluster, as
// env.ClusterOf names it.
func (b *base) plan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, c claim) (clusterID string) {
	var from, to *env.Target
	if !req.State.Raw.IsNull() {
		from = targetOf(ctx, req.State.GetAttribute, &resp.Diagnostics)
	}
	if !req.Plan.Raw.IsNull() {
		to = targetOf(ctx, req.Config.GetAttribute, &resp.Diagnostics)
		if to.Location.IsNull() && to.Endpoints.IsNull() {
			b.env.RequireEndpoints(&resp.Diagnostics)
		}
	}
	if b.env == nil || resp.Diagnostics.HasError() {
		return ""
	}
	before, after := b.env.ClustersOf(ctx, from, to)
	had := env.Object{ClusterID: before, Kind: c.kind, Name: c.had}
	wants := env.Object{ClusterID: after, Kind: c.kind, Name: c.wants}
	var in ownership.Intent
	var warning diag.Diagnostic
	switch {
	case to == nil:
	case from != nil && had == wants:
		in.Keeps = map[env.Object]bool{had: true}
	case from != nil && before == after && c.renames:
		in.Obstacle = "a renamed " + c.kind + " cannot take the place of another one"
	default:
		found, adoptable, obstacle := b.inspect(ctx, *to, c, req.Config.Raw.IsFullyKnown())
		wants.Name, in.Obstacle = cmp.Or(found, c.wants), obstacle
		if adoptable {
			warning = diags.Warning(ownership.Adoption(wants))
		}
	}
	if from != nil && !in.Keeps[had] {
		in.Drops = []env.Object{had}
	}
	if after != "" && wants.Name != "" {
		in.Owns = []ownership.Scope{{Object: wants}}
	}
	if b.env.EnterIntent(ctx, req, resp, in) {
		resp.Diagnostics.Append(warning)
	}
	return after
}

// inspect predicts a creation that runs before anything is deleted. It returns the name of the object that it meets, if any,
// whether it may adopt that, and the Obstacle of its intent.
func (b *base) inspect(ctx context.Context, t env.Target, c claim, known bool) (name string, adoptable bool, obstacle string) {
	const unknown = "the new resource depends on values that are not known until the apply"
	if !t.Known() {
		return "", false, unknown
	}
	ctx, cancel := context.WithTimeout(ctx, env.LookupTimeout)
	defer cancel()
	equal := false
	client, err := b.env.Client(ctx, t)
	if err == nil {
		name, equal, err = c.find(ctx, client)
	}
	switch {
	case errors.Is(err, api.ErrNoACL):
		return "", false, ""
	case err != nil:
		return "", false, fmt.Sprintf("the two could not be compared: %v", err)
	case c.loses != "":
		return name, equal || !known, "a deletion also removes " + c.loses
	case !known:
		return name, true, unknown
	case !equal:
		return name, false, "it differs from the new configuration"
	}
	return name, true, ""
}

// successorKey is a private state key. Terraform passes the plan of a replacement's creation to its destruction, which thus
// learns the name of its successor.
const successorKey = "successor"

func successor(clusterID, name string) []byte {
	encoded, _ := json.Marshal([]string{clusterID, name}) // strings only
	return encoded
}

// ModifyPlan implements resource.ResourceWithModifyPlan.
func (r *object[M, T, P]) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var was, m M
	planned(ctx, req, &was, &m, &resp.Diagnostics)
	name := P(&m).named().Name.ValueString()
	c := claim{kind: r.what, had: P(&was).named().Name.ValueString(), wants: name, renames: r.linked, loses: "its binding rules and tokens"}
	if r.linked {
		c.loses = "it from everything that refers to it"
	}
	c.find = func(ctx context.Context, c *api.Client) (string, bool, error) {
		if name == "" {
			return "", false, api.ErrNoACL
		}
		existing, err := r.byName(c, ctx, name)
		return name, err == nil && r.matches(m, existing), err
	}
	clusterID := r.plan(ctx, req, resp, c)
	var next []byte
	if r.linked && req.State.Raw.IsNull() {
		next = successor(clusterID, name)
	}
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, successorKey, next)...)
}

// ModifyPlan implements resource.ResourceWithModifyPlan.
func (r *Token) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var was, m token
	planned(ctx, req, &was, &m, &resp.Diagnostics)
	if !req.Plan.Raw.IsNull() {
		resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("secret_id_wo"), &m.SecretID)...)
	}
	r.plan(ctx, req, resp, claim{kind: tokenKind, had: was.accessor(), wants: m.accessor(), find: m.find})
}

// find is claim.find for a token.
func (m token) find(ctx context.Context, c *api.Client) (accessor string, equal bool, err error) {
	if m.anonymous() {
		t, err := c.ACLToken(ctx, anonymousID)
		if err == nil && !hasPermissions(&t) {
			err = api.ErrNoACL
		}
		return anonymousID, m.sameRights(&t), err
	}
	want := m.toAPI()
	want.SecretID = m.SecretID.ValueString()
	conflicts, bySecret, err := conflictsOf(ctx, c, want)
	if err != nil {
		return "", false, err
	}
	if len(conflicts) == 0 {
		return "", false, api.ErrNoACL
	}
	t := &conflicts[0]
	return strings.ToLower(t.AccessorID), bySecret && m.sameIdentity(t, want.AccessorID != "") && m.sameRights(t), nil
}

// ModifyPlan implements resource.ResourceWithModifyPlan. A rule has no name, so a new resource claims an identical one.
func (r *BindingRule) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var was, m bindingRule
	planned(ctx, req, &was, &m, &resp.Diagnostics)
	c := claim{kind: ruleKind, had: was.ID.ValueString(), wants: m.ID.ValueString()}
	c.find = func(ctx context.Context, c *api.Client) (string, bool, error) {
		if !req.Config.Raw.IsFullyKnown() {
			return "", false, api.ErrNoACL
		}
		found, err := m.takeIdentical(ctx, c, func(*api.ACLBindingRule) bool { return true })
		if !found && err == nil {
			err = api.ErrNoACL
		}
		return m.ID.ValueString(), true, err
	}
	r.plan(ctx, req, resp, c)
}
