// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// cloudNotices returns the warnings that depend on the project's network and on the credentials. made is nil for a new cluster.
func (r *Resource) cloudNotices(ctx context.Context, want spec.Cluster, id string, made map[string]bool) []problem.Error {
	if want.Cloud == nil {
		return nil
	}
	p, err := r.open(want)
	at, ok := p.(*gce.Platform)
	if err != nil || !ok {
		return nil
	}
	var buckets []gce.Bucket
	own := want.Backup != nil && want.Backup.CredentialsFile != ""
	if want.Backup != nil {
		buckets = append(buckets, gce.Bucket{Field: "backup.destination", URL: want.Backup.Destination, Write: true, OwnCredentials: own})
	}
	if made == nil && want.RestoreFrom != "" {
		buckets = append(buckets, gce.Bucket{Field: "restore_from", URL: want.RestoreFrom, OwnCredentials: own})
	}
	return at.Notices(ctx, want.Platform(id, "", made), buckets)
}

// backupAccess warns of a Cloud Storage bucket that machines on Compute Engine have no credentials for. It is not an error,
// because an image or a provisioning step can set GOOGLE_APPLICATION_CREDENTIALS for the engine.
func (m *model) backupAccess() []problem.Error {
	unset := func(o types.Object, name string) bool {
		v := o.Attributes()[name]
		return o.IsNull() || v != nil && v.IsNull()
	}
	if m.GCE.IsNull() || !unset(m.GCE, "service_account") || !unset(m.Backup, "credentials_file") {
		return nil
	}
	destination, _ := attribute[types.String](m.Backup, "destination")
	var all []problem.Error
	for _, use := range []struct{ field, url, what string }{
		{"backup.destination", destination.ValueString(), "Backups will fail"},
		{"restore_from", m.RestoreFrom.ValueString(), "A restore will fail"},
	} {
		if strings.HasPrefix(use.url, "gs://") {
			all = append(all, problem.Error{Field: use.field, What: use.what + " without credentials",
				Why: use.field + " is a Cloud Storage bucket, but the machines have no service account and backup.credentials_file is not set",
				Next: "Set gce.service_account to an account with the role Storage Object User on the bucket, or set backup.credentials_file. " +
					"Neither is needed if the engine's environment has GOOGLE_APPLICATION_CREDENTIALS."})
		}
	}
	return all
}
