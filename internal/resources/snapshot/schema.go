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

	"github.com/holdfastdb/terraform-provider-holdfast/internal/env"
)

// Schema implements resource.Resource.
func (r *Resource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	notEmpty := []validator.String{stringvalidator.LengthAtLeast(1)}
	resp.Schema = schema.Schema{
		MarkdownDescription: "A file with all keys of a cluster, saved and checked while writes go on, each time that `triggers` change. " +
			"For a snapshot before a change of the cluster: the cluster `depends_on` it, so that it is saved first.\n\n" +
			"Without `recipients`, the file is as confidential as the data. It is never deleted by Terraform, also not when the resource is destroyed. For regular backups, let the cluster [back itself up](../guides/backup.md).",
		Attributes: map[string]schema.Attribute{
			"location": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: env.LocationText + " Write it out: a reference to the cluster would have the cluster changed first. Exactly one of `location` and `endpoints`. " +
					"While no cluster is there, as in the first apply, nothing is saved, and the apply says so.",
				Validators: []validator.String{env.LocationValidator(), stringvalidator.ExactlyOneOf(path.MatchRoot("location"), path.MatchRoot("endpoints"))},
			},
			"endpoints": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "URLs of nodes' HTTP APIs, by any name, for nodes that Terraform can connect to and that ask for no certificate. " + env.TokenText,
				Validators:          []validator.Map{mapvalidator.SizeAtLeast(1)},
			},
			"file": schema.StringAttribute{
				Required: true, Validators: notEmpty,
				MarkdownDescription: "Path of the file, where Terraform runs. A file of that name is replaced once the new one is whole, so put what the triggers say into the name: `\"before-${var.holdfast_version}.snap\"`.",
			},
			"partition": schema.StringAttribute{
				Optional: true, Validators: notEmpty, MarkdownDescription: "The one partition to save. Default: all.",
			},
			"recipients": env.RecipientsAttribute("Encrypt the file to these [age](../guides/backup.md#encryption) public keys. No plaintext is written to the disk."),
			"triggers": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Any values. If one changes, or `file`, `partition` or `recipients`, the next apply saves a new snapshot.",
			},
			"snapshot_id": schema.StringAttribute{Computed: true, MarkdownDescription: "ID of the newest snapshot, as `holdfast snapshot inspect` shows it. Null while nothing was saved."},
			"created":     schema.StringAttribute{Computed: true, MarkdownDescription: "When it was saved, in RFC 3339."},
			"index":       schema.Int64Attribute{Computed: true, MarkdownDescription: "Index of the newest write in it, in the first partition."},
			"keys":        schema.Int64Attribute{Computed: true, MarkdownDescription: "Number of keys in it."},
		},
	}
}
