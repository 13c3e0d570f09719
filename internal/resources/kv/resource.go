// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kv implements the resource holdfast_kv, which manages one key. It reaches the cluster either through the
// nodes' communicators or directly with the provider's certificate and token.
//
// Package keys makes the changes. An unresponsive cluster causes only a warning during a refresh, so that a plan to repair the
// cluster can still succeed.
package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// requestTimeout bounds one operation; the engine itself retries within it.
const requestTimeout = 30 * time.Second

// Resource is the resource holdfast_kv.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan     = (*Resource)(nil)
	_ resource.ResourceWithImportState    = (*Resource)(nil)
)

// New returns the resource.
func New() resource.Resource { return &Resource{} }

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_kv"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

func (m *model) target() env.Target {
	return env.Target{Local: m.Local, Location: m.Location, ClusterID: m.ClusterID, Endpoints: m.Endpoints}
}

// Create implements resource.Resource. An existing key is an error, unless it can be adopted.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	m := readModel(ctx, req.Plan, &resp.Diagnostics)
	m.addWriteOnly(readObject(ctx, req.Config, &resp.Diagnostics))
	if resp.Diagnostics.HasError() {
		return
	}
	r.write(ctx, &m, nil, false, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	m.save(ctx, &resp.State, &resp.Diagnostics)
}

// Read implements resource.Resource.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	m := readModel(ctx, req.State, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	asked := m
	if clusterIDImported(ctx, req.Private, &resp.Diagnostics) {
		asked.ClusterID = types.StringNull() // the configuration does not require this ID, so accept a recreated cluster
	}
	pair, err := r.get(ctx, &asked)
	switch refusal := r.env.RefusedRefresh(r.env.Explain(m.target(), err)); {
	case refusal != nil:
		resp.Diagnostics.Append(refusal)
		return
	case errors.Is(err, api.ErrNotFound), m.target().Gone(err):
		resp.State.RemoveResource(ctx)
		return
	case err != nil:
		p := problem.From("A key could not be read", fmt.Errorf("%s: %w", m.Key.ValueString(), err), "")
		p.Next = strings.TrimSpace(p.Next + " The last known state is shown.")
		resp.Diagnostics.Append(r.env.FailedRefresh(p))
		return
	}
	if r.env.HidesValues(m.target()) {
		pair.Value = m.inferValue(pair.ModifyIndex)
	}
	ceded := keys.LoadCeded(ctx, req.Private, &resp.Diagnostics)
	ceded.AfterRefresh(m.held(), pair).Save(ctx, resp.Private, &resp.Diagnostics)
	m.show(pair)
	m.save(ctx, &resp.State, &resp.Diagnostics)
}

// Update implements resource.Resource.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	m := readModel(ctx, req.Plan, &resp.Diagnostics)
	was := readModel(ctx, req.State, &resp.Diagnostics)
	m.addWriteOnly(readObject(ctx, req.Config, &resp.Diagnostics))
	if resp.Diagnostics.HasError() {
		return
	}
	result := r.write(ctx, &m, &was, keys.Imported(ctx, req.Private, &resp.Diagnostics), &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	keys.ForgetImport(ctx, resp.Private, &resp.Diagnostics)
	ceded := keys.LoadCeded(ctx, req.Private, &resp.Diagnostics)
	ceded.AfterUpdate(was.held(), result).Save(ctx, resp.Private, &resp.Diagnostics)
	m.save(ctx, &resp.State, &resp.Diagnostics)
}

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	m := readModel(ctx, req.State, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	ceded := keys.LoadCeded(ctx, req.Private, &resp.Diagnostics)
	keys.Destroy(ctx, r.env, m.scope(), m.held(), ceded, &resp.Diagnostics)
}

// ImportState implements resource.ResourceWithImportState.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	id, withValue := keys.CutImportMode(req.ID)
	l, err := env.ParseImportID(id, "key")
	if err != nil {
		resp.Diagnostics.AddError("The key cannot be imported", err.Error())
		return
	}
	set := func(name string, v any) {
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root(name), v)...)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	switch {
	case l.API:
	case l.Endpoints != nil:
		set("endpoints", r.env.NodeNames(ctx, l.Endpoints))
	default:
		c, err := r.env.Reach(ctx, l.Location, "")
		if err != nil {
			resp.Diagnostics.Append(diags.Error(problem.From("The key cannot be imported", err, "It was not added to the state.")))
			return
		}
		set("location", l.String())
		set("cluster_id", c.ID)
		if !l.Remote() {
			set("local", env.LocalObject{Directory: l.Directory})
		}
		resp.Diagnostics.Append(resp.Private.SetKey(ctx, foundKey, []byte("true"))...)
	}
	keys.RecordImport(ctx, resp.Private, &resp.Diagnostics)
	set("key", l.Name)
	set("partition", "default")
	set("flags", 0)
	set("modify_index", 0)
	if withValue {
		set("value", "") // the refresh fills it in
	}

	// Check that the key exists, because Terraform's own error for an empty read after an import is less clear.
	m := readModel(ctx, resp.State, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	if _, err := r.get(ctx, &m); err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The key cannot be imported", r.env.Explain(m.target(), err), "It was not added to the state.")))
	}
}

// The state holds neither a write-only value nor its hash, because a short value could be guessed from its hash. Drift is
// detected through modify_index instead.

// foreignVersion is the value_wo_version of a value that Terraform has not written. No configuration can specify this
// version.
const foreignVersion = 0

// hidesValue reports whether the value stays out of the state. It is write-only, or was imported by name and no apply has set it since,
// which ignore_changes can make permanent.
func (m *model) hidesValue() bool { return m.Value.IsNull() && m.ValueBase64.IsNull() }
