// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/action"
	"github.com/hashicorp/terraform-plugin-framework/action/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// Action is the action holdfast_backup. It does what a holdfast_snapshot without a file does when its triggers change.
type Action struct{ resource Resource }

var _ action.ActionWithConfigure = (*Action)(nil)

// NewAction returns the action.
func NewAction() action.Action { return &Action{} }

// Metadata implements action.Action.
func (a *Action) Metadata(_ context.Context, req action.MetadataRequest, resp *action.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_backup"
}

// Configure implements action.ActionWithConfigure.
func (a *Action) Configure(_ context.Context, req action.ConfigureRequest, resp *action.ConfigureResponse) {
	a.resource.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// Schema implements action.Action.
func (a *Action) Schema(_ context.Context, _ action.SchemaRequest, resp *action.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Makes a server write and verify a backup at the cluster's `backup.destination`.",
		Attributes: map[string]schema.Attribute{
			"location": schema.StringAttribute{
				Optional: true, MarkdownDescription: env.TargetText,
				Validators: []validator.String{env.LocationValidator(), stringvalidator.ConflictsWith(path.MatchRoot("endpoints"))},
			},
			"endpoints": schema.MapAttribute{
				ElementType: types.StringType, Optional: true, MarkdownDescription: env.EndpointsText,
				Validators: []validator.Map{mapvalidator.SizeAtLeast(1)},
			},
		},
	}
}

// Invoke implements action.Action.
func (a *Action) Invoke(ctx context.Context, req action.InvokeRequest, resp *action.InvokeResponse) {
	m := model{Recipients: types.ListNull(types.StringType)}
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("location"), &m.Location)...)
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("endpoints"), &m.Endpoints)...)
	a.resource.save(ctx, &m, false, &resp.Diagnostics)
	if !resp.Diagnostics.HasError() {
		resp.SendProgress(action.InvokeProgressEvent{Message: fmt.Sprintf("Saved and verified %s to index %d", m.BackupName.ValueString(), m.Index.ValueInt64())})
	}
}
