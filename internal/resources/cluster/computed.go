// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// plan sets what is computed to what the cluster will be after an apply. A node of
// which nothing was ever seen leaves it open, and so does one whose sides will be others, where its
// machine could not be looked at.
func (m *model) plan(ctx context.Context, was *model, want spec.Cluster, now map[string]effectiveNode, specs map[string]*agentapi.Spec) diag.Diagnostics {
	var ds, d diag.Diagnostics
	m.ReadyNodes, d = types.ListValueFrom(ctx, types.StringType, want.Names())
	ds.Append(d...)

	m.Pending, d = types.ListValueFrom(ctx, types.StringType, []string{})
	ds.Append(d...)
	m.Endpoints = was.Endpoints
	for name := range was.Endpoints.Elements() {
		if _, stays := want.Nodes[name]; !stays {
			m.Endpoints = types.MapUnknown(types.StringType)
		}
	}
	next := map[string]effectiveNode{}
	open := false
	for _, name := range want.Names() {
		n, ok := now[name]
		client := want.Nodes[name].Client
		open = open || !ok || !n.made(client) || specs[name] == nil && !client && n.WALFailover.Mode != want.FailoverMode
		next[name] = planned(want, name, n, specs[name])
		if _, ok := was.Endpoints.Elements()[name]; !ok {
			m.Endpoints = types.MapUnknown(types.StringType)
		}
	}
	if open {
		m.Effective = types.MapUnknown(effectiveType.ElemType)
		return ds
	}
	m.Effective, d = effectiveValue(ctx, next)
	ds.Append(d...)
	return ds
}
