// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// unrepairableKey holds, in the private state, the nodes that the last refresh found not ready for reasons that an
// apply cannot change.
const unrepairableKey = "unrepairable"

// keepUnrepairable leaves ready_nodes as it is if it is the plan's only change, and an apply cannot make any of the
// missing nodes ready. The refresh has warned about them.
func keepUnrepairable(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	unrepairable, _ := load[[]string](ctx, req.Private, unrepairableKey, &resp.Diagnostics)
	if len(unrepairable) == 0 {
		return
	}
	attribute := path.Root("ready_nodes")
	var was, planned types.List
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, attribute, &was)...)
	resp.Diagnostics.Append(resp.Plan.GetAttribute(ctx, attribute, &planned)...)
	for _, node := range planned.Elements() {
		if name, _ := node.(types.String); !slices.Contains(unrepairable, name.ValueString()) && !slices.ContainsFunc(was.Elements(), node.Equal) {
			return
		}
	}
	kept := resp.Plan
	resp.Diagnostics.Append(kept.SetAttribute(ctx, attribute, was)...)
	if kept.Raw.Equal(req.State.Raw) {
		resp.Plan = kept
	}
}
