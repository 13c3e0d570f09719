// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// backupAttribute returns the schema of "backup". Backups are disabled if it is omitted.
func backupAttribute() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Scheduled backups: the leader saves a snapshot, verifies it, and deletes old ones. Disabled by default. Changes need no " +
			"restart, except for a `file://` directory on dedicated hosts. [Credentials](../guides/backup.md#credentials) are on the " +
			"machines and never in state.",
		Attributes: map[string]schema.Attribute{
			"destination": schema.StringAttribute{
				Required: true,
				MarkdownDescription: "`s3://BUCKET/PREFIX?region=REGION`, `s3://BUCKET/PREFIX?endpoint=https://HOST:PORT` for an S3-compatible server " +
					"(with `&path_style=false` if it needs the bucket in the host name), `gs://BUCKET/PREFIX`, or `file:///DIRECTORY`. The directory must exist on every node, on external storage.",
			},
			"interval": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(options.DefaultBackupInterval),
				MarkdownDescription: fmt.Sprintf("Interval between backups, at least one minute. Default `%s`.", options.DefaultBackupInterval),
			},
			"retain_count": schema.Int64Attribute{
				Optional: true, Computed: true, Default: int64default.StaticInt64(options.DefaultRetainCount),
				MarkdownDescription: fmt.Sprintf("Number of most recent backups to keep. Default `%d`.", options.DefaultRetainCount),
			},
			"retain_age": schema.StringAttribute{
				Optional: true, Computed: true,
				MarkdownDescription: "Also keep backups younger than this, such as `720h` (30 days). Default: `168h`, a week, unless `retain_count` is set.",
			},
			"recipients": stringList("Encrypt backups to these [age](../guides/backup.md#encryption) public keys. Any one of their identities can restore them. Without it, backups are not encrypted."),
			"allow_unencrypted": schema.BoolAttribute{
				Optional:            true,
				MarkdownDescription: "Confirms that `recipients` is omitted on purpose. Otherwise every plan warns of unencrypted backups.",
			},
			"credentials_file": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "Path of a file on every node with the credentials for the destination. Default: the machine's service account, or the " +
					"engine's environment.",
			},
		},
	}
}

func restoreIdentityAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true, Sensitive: true, WriteOnly: true,
		MarkdownDescription: "The age identity that decrypts `restore_from`: the contents of a file from `age-keygen`, with one or more keys. " +
			"It is in no plan or state, is sent to no node, and may be ephemeral. Requires Terraform 1.11 or OpenTofu 1.11."}
}

// WithRestoreIdentity copies the write-only restore_identity from the configuration. It returns false while the value
// is unknown.
func WithRestoreIdentity(ctx context.Context, config tfsdk.Config, want *spec.Cluster, ds *diag.Diagnostics) (known bool) {
	var id types.String
	ds.Append(config.GetAttribute(ctx, path.Root("restore_identity"), &id)...)
	want.RestoreIdentity = backupcrypt.Identity(id.ValueString())
	return !id.IsUnknown()
}
