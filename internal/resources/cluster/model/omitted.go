// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/defaults"
)

// PlanOmitted gives the attributes of config.Omitted their defaults. The schema cannot, because they depend on other attributes.
// A value stays unknown if it depends on an unknown one. stores is the number of stores of an existing cluster, or else 0.
func PlanOmitted(ctx context.Context, configured tfsdk.Config, planned *tfsdk.Plan, stores int, ds *diag.Diagnostics) {
	d := config.Document{Cluster: config.New()}
	source := decodeKnown(configured.Raw, &d)
	unknown := spec.Unknown(source.Unknown)
	omitted := d.Omitted(source)

	if omitted.FailoverMode {
		failover := struct {
			Mode types.String `tfsdk:"mode"`
		}{types.StringUnknown()}
		switch {
		case !unknown.Any("stores.#"):
			failover.Mode = types.StringValue(config.DefaultMode(len(d.Stores)))
		case stores > 0: // the number of stores cannot change
			failover.Mode = types.StringValue(config.DefaultMode(stores))
		}
		ds.Append(planned.SetAttribute(ctx, path.Root("wal_failover"), failover)...)
	}
	if d.Backup != nil && !source.Set["backup.retain_age"] {
		age := types.StringNull() // retain_count alone decides
		switch {
		case unknown.Any("backup.retain_count"): // it may turn out to be null
			age = types.StringUnknown()
		case omitted.Retention:
			age = types.StringValue(defaults.RetainAge)
		}
		ds.Append(planned.SetAttribute(ctx, path.Root("backup").AtName("retain_age"), age)...)
	}
}
