// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// Schema implements resource.Resource.
func (r *Resource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	notEmpty := []validator.String{stringvalidator.LengthAtLeast(1)}
	resp.Schema = schema.Schema{
		MarkdownDescription: "A snapshot file of a cluster, saved and verified without blocking writes whenever `triggers` changes. To save one before " +
			"the cluster changes, add this resource to the cluster's `depends_on`.\n\nWithout `recipients`, the file is as sensitive " +
			"as the data. Terraform never deletes it, even on destroy. For regular backups, use [scheduled " +
			"backups](../guides/backup.md).",
		Attributes: map[string]schema.Attribute{
			"location": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: env.LocationText + " Use a literal value: with a reference, Terraform would change the cluster first. Conflicts with " +
					"`endpoints`. If the cluster does not exist yet, nothing is saved, and the apply reports that.",
				Validators: []validator.String{env.LocationValidator(), stringvalidator.ConflictsWith(path.MatchRoot("endpoints"))},
			},
			"endpoints": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: env.EndpointsText,
				Validators:          []validator.Map{mapvalidator.SizeAtLeast(1)},
			},
			"file": schema.StringAttribute{
				Required: true, Validators: notEmpty,
				MarkdownDescription: "Path of the file on the machine that runs Terraform. An existing file is replaced once the new one is complete, so " +
					"include the trigger values in the name: `\"before-${var.holdfast_version}.snap\"`.",
			},
			"partition": schema.StringAttribute{
				Optional: true, Validators: notEmpty, MarkdownDescription: "The one partition to save. Default: all.",
			},
			"recipients": env.RecipientsAttribute("Encrypt the file to these [age](../guides/backup.md#encryption) public keys. No plaintext is written to the disk."),
			"triggers": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Arbitrary values. A change to them, or to `file`, `partition` or `recipients`, saves a new snapshot.",
			},
			"snapshot_id": schema.StringAttribute{Computed: true, MarkdownDescription: "ID of the newest snapshot, as `holdfast snapshot inspect` shows it. Null while nothing was saved."},
			"created":     schema.StringAttribute{Computed: true, MarkdownDescription: "When it was saved, in RFC 3339."},
			"index":       schema.Int64Attribute{Computed: true, MarkdownDescription: "Index of the newest write in it, in the first partition."},
			"keys":        schema.Int64Attribute{Computed: true, MarkdownDescription: "Number of keys in it."},
		},
	}
}
