// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// ListOf converts lines to a list, which is empty rather than null without any.
func ListOf(ctx context.Context, lines []string, ds *diag.Diagnostics) types.List {
	l, d := types.ListValueFrom(ctx, types.StringType, NonNil(lines))
	ds.Append(d...)
	return l
}

// NonNil returns an empty slice for nil, which Terraform would store as null.
func NonNil[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

// WithAddedNodes returns the previous nodes plus those that the apply started to add. If the user then removes the new nodes
// from the configuration, the next apply removes them from the cluster instead of leaving untracked servers.
func WithAddedNodes(ctx context.Context, was, wanted types.Map, ds *diag.Diagnostics) types.Map {
	all := maps.Clone(was.Elements())
	for name, node := range wanted.Elements() {
		if _, there := all[name]; !there {
			all[name] = node
		}
	}
	merged, d := types.MapValue(was.ElementType(ctx), all)
	ds.Append(d...)
	return merged
}
