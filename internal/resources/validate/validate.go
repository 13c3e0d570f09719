// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package validate applies the rules of package config to the attributes of other resources.
package validate

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Text is a string validator that applies a rule. Unknown and null values pass.
type Text config.Rule

// Description implements validator.Describer.
func (Text) Description(context.Context) string { return "a valid value" }

// MarkdownDescription implements validator.Describer.
func (v Text) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

// ValidateString implements validator.String.
func (v Text) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if p := v(req.ConfigValue.ValueString()); p != nil {
		resp.Diagnostics.AddAttributeError(req.Path, p.What, fmt.Sprintf("%s = %q: %s", req.Path, req.ConfigValue.ValueString(), problem.Detail(*p)))
	}
}
