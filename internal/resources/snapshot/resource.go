// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package snapshot implements the resource holdfast_snapshot. Whenever its triggers change, it saves all keys of a cluster:
// to a file on the machine that runs Terraform, or through a server to a backup destination. It is meant for a snapshot before
// a change, with the cluster resource depending on it. The action holdfast_backup uses the same code.
//
// Once saved, the file belongs to the user. The provider never deletes it, and does not save a new one just because the
// file is missing, as it is when Terraform runs on another machine.
package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// locateTimeout limits the time to locate the cluster. Saving may continue for as long as data arrives.
const locateTimeout = time.Minute

// Resource is the resource holdfast_snapshot.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan     = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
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
	AllowNew   types.Bool   `tfsdk:"allow_new_cluster"`
	SnapshotID types.String `tfsdk:"snapshot_id"`
	BackupName types.String `tfsdk:"backup_name"`
	Created    types.String `tfsdk:"created"`
	Index      types.Int64  `tfsdk:"index"`
	Keys       types.Int64  `tfsdk:"keys"`
}

func (m *model) target() env.Target { return env.Target{Location: m.Location, Endpoints: m.Endpoints} }

// isBackup reports whether a server writes the snapshot to a destination. It is false while file is unknown.
func (m *model) isBackup() bool {
	return m.File.IsNull() || options.IsRestoreSource(m.File.ValueString())
}

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_snapshot"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var m model
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || !m.isBackup() {
		return
	}
	if p := m.checkBackup(); p != nil {
		resp.Diagnostics.Append(diags.Error(*p))
	}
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
	if resp.Diagnostics.HasError() {
		return
	}
	if m.needsSnapshot(&was) {
		resp.Diagnostics.Append(m.overwriteWarning(&was)...)
		return
	}
	m.SnapshotID, m.Created, m.Index, m.Keys = was.SnapshotID, was.Created, was.Index, was.Keys
	m.BackupName = was.BackupName
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
}

// needsSnapshot reports whether the configuration has changed in a way that requires a new snapshot.
func (m *model) needsSnapshot(was *model) bool {
	return !m.Triggers.Equal(was.Triggers) || !m.File.Equal(was.File) || !m.Partition.Equal(was.Partition) || !m.Recipients.Equal(was.Recipients)
}

// overwriteWarning warns if a new snapshot replaces the previous one. After a failed upgrade, taking the change back would
// otherwise silently replace the snapshot from before the upgrade.
func (m *model) overwriteWarning(was *model) diag.Diagnostics {
	if was.SnapshotID.IsNull() || m.isBackup() || !m.File.Equal(was.File) {
		return nil
	}
	return diag.Diagnostics{diags.Warning(problem.Error{Field: "file", What: "The new snapshot replaces the previous one",
		Why:  m.File.ValueString() + " is also the file of the snapshot that was saved at " + was.Created.ValueString(),
		Next: "To keep that snapshot, copy it first, or include the values of triggers in the file's name."})}
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	r.save(ctx, &m, m.AllowNew.ValueBool(), &resp.Diagnostics)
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
		r.save(ctx, &m, false, &resp.Diagnostics)
	}
	if !resp.Diagnostics.HasError() {
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Delete implements resource.Resource. It does not delete the file.
func (r *Resource) Delete(context.Context, resource.DeleteRequest, *resource.DeleteResponse) {}

// save saves a snapshot and fills in its computed attributes. Terraform plans and applies a cluster after the snapshot that it depends
// on, so only the user can tell a cluster that is about to be created from a mistyped location. That is what isNew says.
func (r *Resource) save(ctx context.Context, m *model, isNew bool, ds *diag.Diagnostics) {
	var recipients []string
	if ds.Append(m.Recipients.ElementsAs(ctx, &recipients, false)...); ds.HasError() {
		return
	}
	m.SnapshotID, m.Created, m.Index, m.Keys = types.StringNull(), types.StringNull(), types.Int64Null(), types.Int64Null()
	m.BackupName = types.StringNull()
	looking, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	c, err := r.client(looking, m)
	if err == nil && c == nil {
		ds.Append(m.noCluster(isNew))
		return
	}
	var info api.SnapshotInfo
	switch {
	case err != nil:
	case m.isBackup():
		var taken api.BackupTaken
		taken, err = takeBackup(ctx, c, api.BackupRequest{Destination: m.File.ValueString(), Recipients: recipients})
		info = api.SnapshotInfo{ID: taken.ID, Created: taken.At, Index: taken.Index, Keys: taken.Keys}
		m.BackupName = types.StringValue(taken.Name)
	default:
		info, err = save(ctx, c, m.Partition.ValueString(), m.File.ValueString(), recipients)
	}
	if err != nil {
		where := cmp.Or(m.File.ValueString(), "backup.destination")
		p := problem.From("The snapshot could not be saved", fmt.Errorf("%s: %w", where, r.env.Explain(m.target(), err)), "")
		p.Next = strings.TrimSpace(p.Next + " Changes that depend on the snapshot were not applied.")
		ds.Append(diags.Error(p))
		return
	}
	m.SnapshotID, m.Created = types.StringValue(info.ID), types.StringValue(info.Created.Format(time.RFC3339))
	m.Index, m.Keys = types.Int64Value(int64(info.Index)), types.Int64Value(info.Keys) // an index never reaches 2^63
}

// noCluster returns the diagnostic for a location without a cluster.
func (m *model) noCluster(isNew bool) diag.Diagnostic {
	p := problem.Error{Field: "location", What: "No snapshot was saved: the cluster does not exist", Why: m.Location.ValueString() + " holds no cluster"}
	if isNew {
		p.Next = "This is expected if the cluster is created in this apply. The next change of triggers saves one."
		return diags.Warning(p)
	}
	p.Next = "Correct the location. If this apply creates the cluster, set allow_new_cluster = true on the holdfast_snapshot, and use -replace if that already exists. " +
		"Changes that depend on the snapshot were not applied."
	return diags.Error(p)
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
	return r.env.Client(ctx, env.Target{Location: m.Location})
}

// Schema implements resource.Resource.
func (r *Resource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "A snapshot of a cluster, saved and verified without blocking writes whenever `triggers` changes. To save one before " +
			"the cluster changes, add this resource to the cluster's `depends_on`, as in a [pipeline](../guides/pipeline.md).\n\nIt is encrypted if the " +
			"cluster's backups are, and is otherwise as sensitive as the data. Terraform never deletes it, even on destroy. For regular backups, use [scheduled " +
			"backups](../guides/backup.md).",
		Attributes: map[string]schema.Attribute{
			"location": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: env.LocationText + " Use a literal value: with a reference, Terraform would change the cluster first. Conflicts with " +
					"`endpoints`.",
				Validators: []validator.String{env.LocationValidator(), stringvalidator.ConflictsWith(path.MatchRoot("endpoints"))},
			},
			"endpoints": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: env.EndpointsText,
				Validators:          []validator.Map{mapvalidator.SizeAtLeast(1)},
			},
			"file": schema.StringAttribute{
				Optional: true, Validators: []validator.String{stringvalidator.LengthAtLeast(1)},
				MarkdownDescription: "Where to save it. Default: the cluster's `backup.destination`, where it [expires](https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/docs/reference/backups.md#retention) with the scheduled backups.\n" +
					"  - A URL as in `backup.destination`: a server writes the file with its own credentials, and names it. Any other than the cluster's needs `location`, and no `api.token`.\n" +
					"  - A path on the machine that runs Terraform: an existing file is replaced once the new one is complete, and " +
					"the plan warns if that is the previous snapshot. To keep each, include the trigger values in the name: `\"before-${var.holdfast_version}.snap\"`.",
			},
			"partition": schema.StringAttribute{
				Optional: true, Validators: []validator.String{stringvalidator.LengthAtLeast(1)}, MarkdownDescription: "The one partition to save, if `file` is a path. Default: all.",
			},
			"recipients": recipientsAttribute("Encrypt the file to these [age](../guides/backup.md#encryption) public keys. No plaintext is written to the disk. " +
				"Default: the cluster's `backup.recipients`, which always apply at its own destination."),
			"allow_new_cluster": schema.BoolAttribute{
				Optional: true,
				MarkdownDescription: "Set to `true` if the apply that creates this resource may also create the cluster at `location`. That first apply then saves nothing " +
					"instead of failing. Later snapshots always require the cluster.",
			},
			"triggers": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Arbitrary values. A change to them, or to `file`, `partition` or `recipients`, saves a new snapshot.",
			},
			"snapshot_id": schema.StringAttribute{Computed: true, MarkdownDescription: "ID of the newest snapshot, as `holdfast snapshot inspect` shows it. Null while nothing was saved."},
			"backup_name": schema.StringAttribute{Computed: true, MarkdownDescription: "Its name at the destination, for `holdfast snapshot fetch` and `restore_from`. Null if `file` is a path."},
			"created":     schema.StringAttribute{Computed: true, MarkdownDescription: "When it was saved, in RFC 3339."},
			"index":       schema.Int64Attribute{Computed: true, MarkdownDescription: "Index of the newest write in it, in the first partition."},
			"keys":        schema.Int64Attribute{Computed: true, MarkdownDescription: "Number of keys in it."},
		},
	}
}

// recipientsAttribute is an optional list of age public keys. An empty list is an error, because it would disable encryption.
func recipientsAttribute(description string) schema.Attribute {
	return schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: description,
		Validators: []validator.List{listvalidator.SizeAtLeast(1), recipients{}}}
}

type recipients struct{}

func (recipients) Description(context.Context) string { return "age public keys" }

func (v recipients) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (recipients) ValidateList(_ context.Context, req validator.ListRequest, resp *validator.ListResponse) {
	elements := req.ConfigValue.Elements()
	if slices.ContainsFunc(elements, attr.Value.IsUnknown) {
		return
	}
	keys := make([]string, len(elements))
	for i, e := range elements {
		key, _ := e.(types.String) // the list's ElementType is a string
		keys[i] = key.ValueString()
	}
	if err := backupcrypt.CheckRecipients(keys); err != nil {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid recipients", fmt.Sprintf("%s: %v.", req.Path, err))
	}
}
