// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kvprefix implements the resource holdfast_kv_prefix, which manages all keys with a prefix. A refresh records the version
// of each key in the private state, and an apply writes with check-and-set on those (changes.go).
package kvprefix

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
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

// ModifyPlan implements resource.ResourceWithModifyPlan: it refuses a resource without a cluster, and plans an omitted cluster_id.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		return
	}
	var m model
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if m.Location.IsNull() && m.Endpoints.IsNull() {
		r.env.RequireEndpoints(&resp.Diagnostics)
	}
	if !m.ClusterID.IsNull() {
		return
	}
	var was model
	if !req.State.Raw.IsNull() {
		resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	}
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("cluster_id"), was.clusterIDAt(m.Location))...)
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

func notWritten(err error) diag.Diagnostic {
	return diags.Error(problem.From("The keys could not be written", err, "Plan again to see which changes remain, and apply."))
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	var shown versions
	wasEmpty := false
	err := r.withKeys(ctx, &m, func(c *api.Client, current []api.KVPair) (err error) {
		wasEmpty = len(current) == 0
		shown, err = r.adopt(ctx, c, &m, current, &resp.Diagnostics)
		if err != nil {
			return err
		}
		return m.write(ctx, c, current, shown, m.values())
	})
	if err != nil {
		resp.Diagnostics.Append(notWritten(err))
	}
	// Terraform replaces a resource that has failed. That cleans up the keys of this attempt, but must not delete adopted ones.
	wrote := len(shown) > 0 || errors.Is(err, api.ErrOutcomeUnknown)
	if err == nil || (wasEmpty && wrote) {
		shown.save(ctx, resp.Private, &resp.Diagnostics)
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Read implements resource.Resource.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m model
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	var shown versions
	err := r.withKeys(ctx, &m, func(_ *api.Client, current []api.KVPair) error {
		shown = m.show(current)
		return nil
	})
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
		shown.save(ctx, resp.Private, &resp.Diagnostics)
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Update implements resource.Resource.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m model
	if resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	shown := loadVersions(ctx, req.Private, &resp.Diagnostics)
	err := r.withKeys(ctx, &m, func(c *api.Client, current []api.KVPair) error { return m.write(ctx, c, current, shown, m.values()) })
	if err != nil {
		resp.Diagnostics.Append(notWritten(err))
		return
	}
	shown.save(ctx, resp.Private, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m model
	if resp.Diagnostics.Append(req.State.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	shown := loadVersions(ctx, req.Private, &resp.Diagnostics)
	listed := false
	err := r.withKeys(ctx, &m, func(c *api.Client, current []api.KVPair) error {
		listed = true
		if len(shown) == 0 { // Terraform passes no private state when it replaces a tainted resource
			shown = m.unchanged(current)
		}
		maps.DeleteFunc(shown, func(key string, _ uint64) bool { return r.env.Adopted.Has(m.object(key)) })
		return m.write(ctx, c, current, shown, nil)
	})
	switch {
	case err == nil, m.target().Gone(err):
	case !listed && !env.Refused(err) && r.env.TargetUnprotected(ctx, m.target()): // a destroy deletes the keys first, and must not fail on them
		resp.Diagnostics.Append(diags.Warning(problem.Error{Field: "prefix", What: "The keys were not deleted", Why: err.Error(),
			Next: "They were removed from the state, because the cluster is not protected from deletion. If it is not destroyed now, they still exist when it runs again."}))
	default:
		p := problem.From("The keys could not be deleted", err, "")
		p.Next = strings.TrimSpace(p.Next + " To stop managing them, remove the resource from the state: terraform state rm.")
		resp.Diagnostics.Append(diags.Error(p))
	}
}

// partitionImport starts an import ID that names a partition: partition=NAME:ID.
const partitionImport = "partition="

// ImportState implements resource.ResourceWithImportState.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	const failed = "The prefix cannot be imported"
	partition, text := defaultPartition, req.ID
	if rest, ok := strings.CutPrefix(text, partitionImport); ok {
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
	m.Partition = types.StringValue(partition)
	m.Location, m.Endpoints = r.env.ImportedTarget(ctx, id)
	if !m.target().Direct() {
		cluster, err := r.env.Reach(ctx, id.Location, "")
		if err != nil {
			resp.Diagnostics.Append(diags.Error(problem.From(failed, err, "Nothing was changed.")))
			return
		}
		m.ClusterID = types.StringValue(cluster.ID)
	}
	if err := r.withKeys(ctx, &m, func(*api.Client, []api.KVPair) error { return nil }); err != nil { // a refresh would only warn
		resp.Diagnostics.Append(diags.Error(problem.From(failed, err, "Nothing was changed.")))
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}
