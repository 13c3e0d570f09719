// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// hideUncertain marks as unknown the planned values that depend on unknown attributes. Terraform plans again when those are
// known, and requires every known value of the first plan, including the length of a list. The second plan may also find
// nothing to do and keep the state, so a value stays known only if it equals the state's.
func hideUncertain(ctx context.Context, m, was *model.Cluster, u plan.Update, ds *diag.Diagnostics) {
	unknown := u.Unknown
	if len(unknown) == 0 {
		return
	}
	m.PlannedOperations = types.ListUnknown(types.StringType)
	disruptive := u.UnknownMayDisrupt()
	if disruptive || !m.ReadyNodes.Equal(was.ReadyNodes) {
		m.ReadyNodes = types.ListUnknown(types.StringType)
	}
	if len(was.Pending.Elements()) > 0 || !m.Pending.Equal(was.Pending) {
		m.Pending = types.ListUnknown(types.StringType)
	}
	if m.Nodes.IsUnknown() {
		m.Endpoints = types.MapUnknown(types.StringType)
		m.Effective = types.MapUnknown(model.EffectiveType().ElemType)
		return
	}
	names := slices.Sorted(maps.Keys(m.Nodes.Elements()))
	m.Endpoints = plannedEndpoints(m, names, func(name string) bool { // ports and TLS cannot change
		return !unknown.Any("nodes."+name+".address", "nodes."+name+".cluster_address")
	})

	before := effective.Of(ctx, was, ds)
	certain := map[string]effective.Node{}
	for name, n := range effective.Of(ctx, m, ds) {
		if disruptive {
			n = n.OnUnknownMachine()
		}
		unchanged := n.Agent == effective.AgentRunning && reflect.DeepEqual(n.OnUnknownMachine(), before[name].OnUnknownMachine())
		if unchanged && !unknown.Any("raft_logstore", "wal_failover", "nodes."+name+".raft_logstore") {
			certain[name] = n
		}
	}
	m.Effective = effective.PlannedValue(ctx, names, certain, ds)
}

// withOutcomes returns the planned "effective" attribute without the versions that the operations change.
// The state must keep every planned value, so the next refresh would report such a change as drift.
func withOutcomes(ctx context.Context, m *model.Cluster, want spec.Cluster, ops plan.Operations, ds *diag.Diagnostics) types.Map {
	nodes := effective.Of(ctx, m, ds)
	for _, o := range ops {
		if n, known := nodes[o.Node]; known && o.Kind == plan.KindUpgrade {
			n.AgentVersion = types.StringUnknown()
			nodes[o.Node] = n
		}
	}
	return effective.PlannedValue(ctx, want.Names(), nodes, ds)
}
