// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// plannedSettings returns the "settings" attribute of a plan.
func plannedSettings(ctx context.Context, plan tfsdk.Plan, ds *diag.Diagnostics) types.Map {
	var m types.Map
	ds.Append(plan.GetAttribute(ctx, path.Root("settings"), &m)...)
	return m
}

func join(a, b string) string { return strings.TrimSpace(a + " " + b) }

func lines(all []string) string { return strings.Join(all, "\n") }
