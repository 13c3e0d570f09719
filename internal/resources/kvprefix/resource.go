// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kvprefix implements the resource holdfast_kv_prefix, which manages all keys with a prefix. A refresh records the version
// of each key in the private state, and package keys writes with check-and-set on those.
package kvprefix

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Resource is the resource holdfast_kv_prefix.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
	_ resource.ResourceWithImportState    = (*Resource)(nil)
)

// New returns the resource.
func New() resource.Resource { return &Resource{} }

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_kv_prefix"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// ModifyPlan implements resource.ResourceWithModifyPlan: it refuses a resource without a cluster, plans an omitted cluster_id, and
// checks who owns the keys.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var was model
	var state *keys.State
	if !req.State.Raw.IsNull() {
		resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
		state = &keys.State{Scope: was.scope(), Had: was.held(nil)}
	}
	if req.Plan.Raw.IsNull() {
		keys.Plan(ctx, r.env, req, resp, state, nil)
		return
	}
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("cluster_id"), &m.ClusterID)...)
	if m.Location.IsNull() && m.Endpoints.IsNull() {
		r.env.RequireEndpoints(&resp.Diagnostics)
	}
	if m.ClusterID.IsNull() {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("cluster_id"), was.clusterIDAt(m.Location))...)
	}
	if state != nil {
		keys.PlanIndex(ctx, req, resp)
	}
	keys.Plan(ctx, r.env, req, resp, state, &keys.Config{Scope: m.scope(), Want: m.want()})
}

// clusterIDAt returns the cluster_id for a configuration that omits it. An import cannot see the configuration, and always
// records the ID, so it is kept until the location changes.
func (m *model) clusterIDAt(location types.String) types.String {
	switch {
	case m.ClusterID.IsNull(), location.Equal(m.Location):
		return m.ClusterID
	case location.IsUnknown():
		return types.StringUnknown()
	}
	return types.StringNull()
}

// versionsKey holds the versions in the private state.
const versionsKey = "versions"

type privateState interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) diag.Diagnostics
}

func loadVersions(ctx context.Context, from privateState, ds *diag.Diagnostics) versions {
	encoded, d := from.GetKey(ctx, versionsKey)
	ds.Append(d...)
	v := versions{}
	_ = json.Unmarshal(encoded, &v) // without them, no key is overwritten
	return v
}

func (v versions) save(ctx context.Context, to privateState, ds *diag.Diagnostics) {
	encoded, _ := json.Marshal(v) // strings and numbers only
	ds.Append(to.SetKey(ctx, versionsKey, encoded)...)
}

// declaredKey holds the declared keys in the private state.
const declaredKey = "declared"

func loadDeclared(ctx context.Context, from privateState, ds *diag.Diagnostics) declared {
	encoded, d := from.GetKey(ctx, declaredKey)
	ds.Append(d...)
	var own declared
	_ = json.Unmarshal(encoded, &own) // without them, no new value is shown
	return own
}

func (own declared) save(ctx context.Context, to privateState, ds *diag.Diagnostics) {
	encoded, _ := json.Marshal(own) // strings and booleans only
	ds.Append(to.SetKey(ctx, declaredKey, encoded)...)
}

func notWritten(err error) diag.Diagnostic {
	return diags.Error(problem.From("The keys could not be written", err, "Plan again to see which changes remain, and apply."))
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	result, err := keys.Apply(ctx, r.env, keys.Change{Scope: m.scope(), Want: m.want()}, &resp.Diagnostics)
	if err != nil {
		resp.Diagnostics.Append(notWritten(err))
	}
	// Terraform replaces a resource that has failed. That cleans up the keys of this attempt, but must not delete adopted ones.
	if err == nil || result.Created {
		m.ModifyIndex = versions(result.Versions).highest()
		m.declared().save(ctx, resp.Private, &resp.Diagnostics)
		versions(result.Versions).save(ctx, resp.Private, &resp.Diagnostics)
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

func (r *Resource) fetch(ctx context.Context, m *model) ([]api.KVPair, error) {
	current, err := m.scope().Fetch(ctx, r.env)
	return current, r.env.Explain(m.target(), err)
}

// Read implements resource.Resource.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m model
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	current, err := r.fetch(ctx, &m)
	switch refusal := r.env.RefusedRefresh(err); {
	case refusal != nil:
		resp.Diagnostics.Append(refusal)
	case m.target().Gone(err):
		resp.State.RemoveResource(ctx)
	case err != nil:
		p := problem.From("The keys could not be read", fmt.Errorf("%s: %w", m.Prefix.ValueString(), err), "")
		p.Next = strings.TrimSpace(p.Next + " The last known state is shown.")
		resp.Diagnostics.Append(r.env.FailedRefresh(p))
	default:
		imported := m.Values.IsNull()
		own := loadDeclared(ctx, req.Private, &resp.Diagnostics)
		had := m.held(loadVersions(ctx, req.Private, &resp.Diagnostics))
		ceded := keys.LoadCeded(ctx, req.Private, &resp.Diagnostics)
		ceded.AfterRefresh(had, current...).Save(ctx, resp.Private, &resp.Diagnostics)
		m.show(current, own).save(ctx, resp.Private, &resp.Diagnostics)
		if imported {
			m.declared().save(ctx, resp.Private, &resp.Diagnostics)
		}
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Update implements resource.Resource.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	if resp.Diagnostics.HasError() {
		return
	}
	shown := loadVersions(ctx, req.Private, &resp.Diagnostics)
	change := keys.Change{Scope: m.scope(), Had: was.held(shown), Want: m.want(), Imported: keys.Imported(ctx, req.Private, &resp.Diagnostics)}
	result, err := keys.Apply(ctx, r.env, change, &resp.Diagnostics)
	if err != nil {
		resp.Diagnostics.Append(notWritten(err))
		return
	}
	keys.ForgetImport(ctx, resp.Private, &resp.Diagnostics)
	m.ModifyIndex = versions(result.Versions).highest()
	own := loadDeclared(ctx, req.Private, &resp.Diagnostics)
	m.declaredSince(&was, own).save(ctx, resp.Private, &resp.Diagnostics)
	ceded := keys.LoadCeded(ctx, req.Private, &resp.Diagnostics)
	ceded.AfterUpdate(was.held(shown), result).Save(ctx, resp.Private, &resp.Diagnostics)
	versions(result.Versions).save(ctx, resp.Private, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m model
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	shown := loadVersions(ctx, req.Private, &resp.Diagnostics)
	ceded := keys.LoadCeded(ctx, req.Private, &resp.Diagnostics)
	keys.Destroy(ctx, r.env, m.scope(), m.held(shown), ceded, &resp.Diagnostics)
}

// ImportState implements resource.ResourceWithImportState.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	const failed = "The prefix cannot be imported"
	partition := defaultPartition
	text, withValues := keys.CutImportMode(req.ID)
	if rest, ok := strings.CutPrefix(text, keys.PartitionImport); ok {
		partition, text, _ = strings.Cut(rest, ":")
	}
	id, err := env.ParseImportID(text, "prefix")
	if err == nil && !prefixPattern.MatchString(id.Name) {
		err = fmt.Errorf("the prefix %q %s", id.Name, prefixRule)
	}
	if err != nil {
		resp.Diagnostics.AddError(failed, err.Error())
		return
	}
	m := model{Prefix: types.StringValue(id.Name), Values: types.MapNull(types.StringType)}
	if !withValues {
		m.Values = types.MapValueMust(types.StringType, nil)
	}
	m.Partition = types.StringValue(partition)
	m.Location, m.Endpoints = r.env.ImportedTarget(ctx, id)
	if !m.target().Direct() {
		cluster, err := r.env.Reach(ctx, id.Location, "")
		if err != nil {
			resp.Diagnostics.Append(diags.Error(problem.From(failed, err, "It was not added to the state.")))
			return
		}
		m.ClusterID = types.StringValue(cluster.ID)
	}
	if _, err := r.fetch(ctx, &m); err != nil { // a refresh would only warn
		resp.Diagnostics.Append(diags.Error(problem.From(failed, err, "It was not added to the state.")))
		return
	}
	keys.RecordImport(ctx, resp.Private, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}
