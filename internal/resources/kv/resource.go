// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kv implements the resource holdfast_kv, which manages one key. It reaches the cluster either through the
// nodes' communicators or directly with the provider's certificate and token.
//
// Every write is a check-and-set on the modify index in the state, so it never overwrites another client's later write.
// If the response to a write is lost, the key is read back: either the write took effect, or it is reported as an
// error. An unresponsive cluster causes only a warning during a refresh, so that a plan to repair the cluster can still
// succeed.
//
// In a cluster that was created from a snapshot, or whose state was lost, a resource adopts its key (adopt.go).
package kv

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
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

type model struct {
	Local          *env.LocalObject `tfsdk:"local"`
	Location       types.String     `tfsdk:"location"`
	ClusterID      types.String     `tfsdk:"cluster_id"`
	Endpoints      types.Map        `tfsdk:"endpoints"`
	Key            types.String     `tfsdk:"key"`
	Value          types.String     `tfsdk:"value"`
	ValueBase64    types.String     `tfsdk:"value_base64"`
	ValueWO        types.String     `tfsdk:"value_wo"`
	ValueBase64WO  types.String     `tfsdk:"value_base64_wo"`
	ValueWOVersion types.Int64      `tfsdk:"value_wo_version"`
	Flags          types.Int64      `tfsdk:"flags"`
	Partition      types.String     `tfsdk:"partition"`
	ModifyIndex    types.Int64      `tfsdk:"modify_index"`
}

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

// client returns a client for the model's cluster.
func (r *Resource) client(ctx context.Context, m *model) (*api.Client, error) {
	return r.env.Client(ctx, m.target())
}

// failure describes an operation on the key that failed.
func (r *Resource) failure(what string, m *model, err error) problem.Error {
	return problem.From(what, r.env.Explain(m.target(), err), "")
}

// Create implements resource.Resource. An existing key is an error, unless it can be adopted.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	m.readWriteOnly(ctx, req.Config, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	if err := r.writeOrAdopt(ctx, &m, 0, &resp.Diagnostics); err != nil {
		p := r.failure("The key could not be written", &m, err)
		if errors.Is(err, errConflict) {
			p = alreadyExists(m.Key.ValueString())
		}
		resp.Diagnostics.Append(diags.Error(p))
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Read implements resource.Resource.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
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
	m.show(pair)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Update implements resource.Resource.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	m.readWriteOnly(ctx, req.Config, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	err := r.keepValue(ctx, &m, &was)
	if err == nil {
		err = r.writeOrAdopt(ctx, &m, uint64(was.ModifyIndex.ValueInt64()), &resp.Diagnostics)
	}
	if err != nil {
		p := r.failure("The key could not be written", &m, err)
		if errors.Is(err, errConflict) || errors.Is(err, api.ErrNotFound) {
			p = changed(m.Key.ValueString())
		}
		resp.Diagnostics.Append(diags.Error(p))
		return
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || r.env.Adopted.Has(m.object()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := r.remove(ctx, &m)
	switch {
	case m.target().Gone(err): // the key was deleted with its cluster
	case errors.Is(err, errConflict):
		resp.Diagnostics.Append(diags.Error(changed(m.Key.ValueString())))
	case err != nil && !env.Refused(err) && r.env.TargetUnprotected(ctx, m.target()): // a destroy deletes the cluster's keys first, and must not fail on them
		resp.Diagnostics.Append(diags.Warning(problem.Error{Field: "key", What: "The key was not deleted", Why: fmt.Sprintf("%s: %v", m.Key.ValueString(), err),
			Next: "It was removed from the state, because the cluster is not protected from deletion. If the cluster is not destroyed now, the key still exists when it runs again."}))
	case err != nil:
		p := r.failure("The key could not be deleted", &m, err)
		p.Next = strings.TrimSpace(p.Next + " To stop managing it, remove it from the state: terraform state rm.")
		resp.Diagnostics.Append(diags.Error(p))
	}
}

func changed(key string) problem.Error {
	return problem.Error{Field: "key", What: "Another client changed the key",
		Why:  fmt.Sprintf("%q was written after the plan was created, and applying would overwrite that change", key),
		Next: "Plan again, review the changes, and apply. Nothing was changed."}
}

// ImportState implements resource.ResourceWithImportState.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	id, writeOnly := strings.CutPrefix(req.ID, writeOnlyImport)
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
			resp.Diagnostics.Append(diags.Error(problem.From("The key cannot be imported", err, "Nothing was changed.")))
			return
		}
		set("location", l.String())
		set("cluster_id", c.ID)
		if !l.Remote() {
			set("local", env.LocalObject{Directory: l.Directory})
		}
		resp.Diagnostics.Append(resp.Private.SetKey(ctx, foundKey, []byte("true"))...)
	}
	set("key", l.Name)
	set("partition", "default")
	set("flags", 0)
	set("modify_index", 0)
	if writeOnly {
		set("value_wo_version", foreignVersion)
	}

	// Check that the key exists, because Terraform's own error for an empty read after an import is less clear.
	var m model
	resp.Diagnostics.Append(resp.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if _, err := r.get(ctx, &m); err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The key cannot be imported", r.env.Explain(m.target(), err), "Nothing was changed.")))
	}
}

// unavailable reports whether err is a 5xx response, which may be temporary.
func unavailable(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status >= http.StatusInternalServerError
}

// The state holds neither a write-only value nor its hash, because a short value could be guessed from its hash. Drift is
// detected through modify_index instead.

// foreignVersion is the value_wo_version of a value that Terraform has not written. No configuration can specify this
// version.
const foreignVersion = 0

// writeOnlyImport is the prefix of the ID of an import that must not read the value into the state.
const writeOnlyImport = "write-only:"

func (m *model) writeOnly() bool { return !m.ValueWOVersion.IsNull() }

// readWriteOnly adds the values that only the configuration has. The framework removes them from the state.
func (m *model) readWriteOnly(ctx context.Context, config tfsdk.Config, ds *diag.Diagnostics) {
	ds.Append(config.GetAttribute(ctx, path.Root("value_wo"), &m.ValueWO)...)
	ds.Append(config.GetAttribute(ctx, path.Root("value_base64_wo"), &m.ValueBase64WO)...)
}

// keepValue makes an update keep the stored value unless value_wo_version has changed: an ephemeral value may be
// different in every run. The update's check-and-set detects a concurrent write.
func (r *Resource) keepValue(ctx context.Context, m, was *model) error {
	if !m.writeOnly() || !m.ValueWOVersion.Equal(was.ValueWOVersion) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	pair, err := r.get(ctx, m)
	if err != nil {
		return err
	}
	m.ValueWO, m.ValueBase64WO = types.StringNull(), types.StringValue(base64.StdEncoding.EncodeToString(pair.Value))
	return nil
}
