// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// A pool whose creation has failed stays in the state, so that every plan shows its machines, even if its block is removed.
// Terraform then taints it, and calls the next apply a replacement. As in failed.go, the plan of the replacement tells Delete
// what the new configuration has, and Delete keeps those nodes for Create.
//
// The state marks a failed creation by a null in unready_nodes, because Delete does not receive the old private state then.

const successorKey = "successor"

// successor is the pool that a plan creates.
type successor struct {
	ClusterID string `json:"cluster_id"`
	Name      string `json:"name"`
	// Nodes is nil if their names are not known yet.
	Nodes []string `json:"nodes"`
}

// planSuccessor records the new pool of a plan.
func planSuccessor(ctx context.Context, given tfsdk.Config, resp *resource.ModifyPlanResponse) {
	var nodes types.Map
	resp.Diagnostics.Append(given.GetAttribute(ctx, path.Root("nodes"), &nodes)...)
	c := model.PoolOf(given.Raw)
	next := successor{ClusterID: c.ClusterID, Name: c.Name, Nodes: slices.Sorted(maps.Keys(nodes.Elements()))}
	store(ctx, resp.Private, successorKey, next, &resp.Diagnostics)
}

// takeSuccessor returns what planSuccessor has recorded, or the zero value. It removes it from the private state, which Terraform
// saves after an error and would pass to a later destroy.
func takeSuccessor(ctx context.Context, from private, ds *diag.Diagnostics) successor {
	next, ok := load[successor](ctx, from, successorKey, ds)
	if ok {
		ds.Append(from.SetKey(ctx, successorKey, nil)...)
	}
	return next
}

// poolCreationFailed reports whether a state records a failed creation.
func poolCreationFailed(ctx context.Context, state tfsdk.State, ds *diag.Diagnostics) bool {
	var unready types.List
	ds.Append(state.GetAttribute(ctx, path.Root("unready_nodes"), &unready)...)
	return unready.IsNull()
}

// continues reports whether the successor takes over a node of the pool c, whose creation has failed.
func (s successor) continues(c config.Pool, node string) bool {
	return s.ClusterID == c.ClusterID && s.Name == c.Name && (s.Nodes == nil || slices.Contains(s.Nodes, node))
}
