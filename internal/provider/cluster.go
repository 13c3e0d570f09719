// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// locationAttribute has no environment variable. One that a shell has set for the command line would move resources.
func locationAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true,
		MarkdownDescription: "Location of the [default cluster](#a-default-cluster), such as `gce:acme-prod/orders`. Conflicts with `api.endpoints`.",
		Validators:          []validator.String{env.LocationValidator(), stringvalidator.ConflictsWith(path.MatchRoot("api").AtName("endpoints"))}}
}

func clusterIDAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true,
		MarkdownDescription: "UUID that the default cluster must have. Set it if `location` can be unknown in a plan. Default: that of the cluster at `location`.",
		Validators:          []validator.String{env.IDValidator(), stringvalidator.AlsoRequires(path.MatchRoot("location"))}}
}

// Env implements defaultcluster.Provider.
func (p *holdfast) Env() *env.Env { return p.env.Load() }
