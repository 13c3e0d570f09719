// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// locateTimeout limits the time to locate the cluster. Saving may continue for as long as data arrives.
const locateTimeout = time.Minute

// Resource is the resource holdfast_snapshot.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure  = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan = (*Resource)(nil)
)

// New returns the resource.
func New() resource.Resource { return &Resource{} }

type model struct {
	Location   types.String `tfsdk:"location"`
	Endpoints  types.Map    `tfsdk:"endpoints"`
	File       types.String `tfsdk:"file"`
	Partition  types.String `tfsdk:"partition"`
	Recipients types.List   `tfsdk:"recipients"`
	Triggers   types.Map    `tfsdk:"triggers"`
	SnapshotID types.String `tfsdk:"snapshot_id"`
	Created    types.String `tfsdk:"created"`
	Index      types.Int64  `tfsdk:"index"`
	Keys       types.Int64  `tfsdk:"keys"`
}

func (m *model) target() env.Target { return env.Target{Location: m.Location, Endpoints: m.Endpoints} }

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_snapshot"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// ModifyPlan implements resource.ResourceWithModifyPlan. It keeps the computed attributes unless a new snapshot is
// needed.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() {
		return
	}
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	if m.Location.IsNull() && m.Endpoints.IsNull() {
		r.env.RequireEndpoints(&resp.Diagnostics)
	}
	if req.State.Raw.IsNull() {
		return
	}
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	if resp.Diagnostics.HasError() || m.needsSnapshot(&was) {
		return
	}
	m.SnapshotID, m.Created, m.Index, m.Keys = was.SnapshotID, was.Created, was.Index, was.Keys
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
}

// needsSnapshot reports whether the configuration has changed in a way that requires a new snapshot.
func (m *model) needsSnapshot(was *model) bool {
	return !m.Triggers.Equal(was.Triggers) || !m.File.Equal(was.File) || !m.Partition.Equal(was.Partition) || !m.Recipients.Equal(was.Recipients)
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	r.save(ctx, &m, &resp.Diagnostics)
	if !resp.Diagnostics.HasError() {
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Read implements resource.Resource. It does not check for the file, which may be on a machine where Terraform ran
// earlier.
func (r *Resource) Read(context.Context, resource.ReadRequest, *resource.ReadResponse) {}

// Update implements resource.Resource.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	if m.needsSnapshot(&was) {
		r.save(ctx, &m, &resp.Diagnostics)
	}
	if !resp.Diagnostics.HasError() {
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Delete implements resource.Resource. It does not delete the file.
func (r *Resource) Delete(context.Context, resource.DeleteRequest, *resource.DeleteResponse) {}

// save saves a snapshot and fills in its computed attributes. If the cluster does not exist, it only warns.
func (r *Resource) save(ctx context.Context, m *model, ds *diag.Diagnostics) {
	var recipients []string
	if ds.Append(m.Recipients.ElementsAs(ctx, &recipients, false)...); ds.HasError() {
		return
	}
	m.SnapshotID, m.Created, m.Index, m.Keys = types.StringNull(), types.StringNull(), types.Int64Null(), types.Int64Null()
	looking, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	c, err := r.client(looking, m)
	if err == nil && c == nil {
		ds.Append(diags.Warning(problem.Error{Field: "location", What: "No snapshot was saved: the cluster does not exist yet", Why: m.Location.ValueString() + " holds no cluster",
			Next: "This is expected if the cluster is created in this apply. The next change of triggers saves one."}))
		return
	}
	var info api.SnapshotInfo
	if err == nil {
		defer c.Close()
		info, err = save(ctx, c, m.Partition.ValueString(), m.File.ValueString(), recipients)
	}
	if err != nil {
		p := problem.From("The snapshot could not be saved", fmt.Errorf("%s: %w", m.File.ValueString(), r.env.Explain(m.target(), err)), "")
		p.Next = strings.TrimSpace(p.Next + " Changes that depend on the snapshot were not applied.")
		ds.Append(diags.Error(p))
		return
	}
	m.SnapshotID, m.Created = types.StringValue(info.ID), types.StringValue(info.Created.Format(time.RFC3339))
	m.Index, m.Keys = types.Int64Value(int64(info.Index)), types.Int64Value(info.Keys) //nolint:gosec // an index never reaches 2^63
}

// client returns a client for the cluster, or nil if the cluster does not exist.
func (r *Resource) client(ctx context.Context, m *model) (*api.Client, error) {
	if m.Location.IsNull() {
		return r.env.Client(ctx, m.target())
	}
	l, err := env.LocationOf(nil, m.Location)
	if err != nil {
		return nil, err
	}
	p, err := r.env.Open(l)
	if err != nil {
		return nil, err
	}
	if _, id, ok, err := p.Adopt(ctx); err != nil || !ok && id == "" {
		return nil, err
	}
	c, err := r.env.Reach(ctx, l, "")
	if err != nil {
		return nil, err
	}
	return c.Client(ctx)
}
