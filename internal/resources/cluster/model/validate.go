// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Validate checks the rules that involve several attributes. Unknown values cause no diagnostics.
func Validate(ctx context.Context, config tfsdk.Config) (ds diag.Diagnostics) {
	var m Cluster
	ds.Append(config.Get(ctx, &m)...)
	if ds.HasError() {
		return ds
	}
	d := m.partialSpec(ctx)
	for _, p := range slices.Concat(spec.Contradictions(d), m.placeProblems(), m.clientProblems(), m.provisionProblems(ctx), m.gossipKeyProblems(), m.certificateProblems(ctx)) {
		ds.Append(diags.Error(p))
	}
	for _, p := range append(spec.Warnings(d), m.backupAccess()...) {
		ds.Append(diags.Warning(p))
	}
	modeKnown := !m.WALFailover.IsUnknown() && (m.WALFailover.IsNull() || !m.WALFailover.Attributes()["mode"].IsUnknown())
	if !m.SideDisk.IsNull() && !m.SideDisk.IsUnknown() && modeKnown {
		for _, p := range spec.UnusedSideDisk(d.FailoverMode) {
			ds.Append(diags.Warning(p))
		}
	}
	var whole types.Object
	ds.Append(config.Get(ctx, &whole)...)
	warnOfAttributes(path.Empty(), whole, &ds)
	return ds
}

// backupAccess warns of a Cloud Storage bucket that machines on Compute Engine have no credentials for. It is not an error,
// because an image or a provisioning step can set GOOGLE_APPLICATION_CREDENTIALS for the engine.
func (m *Cluster) backupAccess() []problem.Error {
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
