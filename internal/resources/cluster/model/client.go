// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// isClient reports whether an element of "nodes" sets server = false.
func isClient(node types.Object) bool {
	server, ok := attribute[types.Bool](node, "server")
	return ok && !server.ValueBool()
}

// clientProblems returns an error for each server-only attribute that a client node sets.
func (m *Cluster) clientProblems() []problem.Error {
	var all []problem.Error
	for _, name := range slices.Sorted(maps.Keys(m.Nodes.Elements())) {
		node, ok := m.Nodes.Elements()[name].(types.Object)
		if !ok || !isClient(node) {
			continue
		}
		for _, attribute := range config.ServerOnlyAttributes() {
			if v := node.Attributes()[attribute]; v != nil && !v.IsNull() {
				all = append(all, config.ServerOnlyError(name, attribute))
			}
		}
	}
	return all
}

// clientNeverVotes plans voter = false for a client node, overriding the attribute's default of true.
type clientNeverVotes struct{}

func (clientNeverVotes) Description(context.Context) string               { return "A client never votes." }
func (v clientNeverVotes) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (clientNeverVotes) PlanModifyBool(ctx context.Context, req planmodifier.BoolRequest, resp *planmodifier.BoolResponse) {
	if !req.ConfigValue.IsNull() {
		return
	}
	var server types.Bool
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, req.Path.ParentPath().AtName("server"), &server)...)
	switch {
	case server.IsUnknown():
		resp.PlanValue = types.BoolUnknown()
	case !server.IsNull() && !server.ValueBool():
		resp.PlanValue = types.BoolValue(false)
	}
}
