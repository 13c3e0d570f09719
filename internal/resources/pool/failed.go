// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pool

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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A pool whose creation has failed stays in the state, so that every plan shows its machines, even if its block is removed.
// Terraform then taints it, and calls the next apply a replacement. As for a cluster, the plan of the replacement tells Delete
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
	private.Store(ctx, resp.Private, successorKey, next, &resp.Diagnostics)
}

// takeSuccessor returns what planSuccessor has recorded, or the zero value. It removes it from the private state, which Terraform
// saves after an error and would pass to a later destroy.
func takeSuccessor(ctx context.Context, from private.State, ds *diag.Diagnostics) successor {
	next, ok := private.Load[successor](ctx, from, successorKey, ds)
	if ok {
		ds.Append(from.SetKey(ctx, successorKey, nil)...)
	}
	return next
}

// markFailed records a failed creation in a state.
func markFailed(ctx context.Context, state *tfsdk.State, ds *diag.Diagnostics) {
	ds.Append(state.SetAttribute(ctx, path.Root("unready_nodes"), types.ListNull(types.StringType))...)
}

// creationFailed reports whether a state records a failed creation.
func creationFailed(ctx context.Context, state tfsdk.State, ds *diag.Diagnostics) bool {
	var unready types.List
	ds.Append(state.GetAttribute(ctx, path.Root("unready_nodes"), &unready)...)
	return unready.IsNull()
}

// leaves returns those of the named nodes that the successor does not take over from the pool c, whose creation has failed.
func (s successor) leaves(c config.Pool, names []string, ds *diag.Diagnostics) []string {
	if s.ClusterID != c.ClusterID || s.Name != c.Name {
		return names
	}
	ds.Append(diags.Warning(problem.Error{What: "The nodes of the failed creation are kept", Why: "the pool " + c.Name + " continues with those that it still lists",
		Next: "If this apply has stopped before it has begun to create the pool, apply again before you remove its block. No state has these nodes until then."}))
	return slices.DeleteFunc(names, func(name string) bool { return s.Nodes == nil || slices.Contains(s.Nodes, name) })
}
