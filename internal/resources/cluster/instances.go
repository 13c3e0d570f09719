// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/instances"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// setInstances sets instances and network_tag. If no machine was observed, the known elements are kept.
func setInstances(m *model.Cluster, observed map[string]attr.Value) {
	if len(observed) == 0 {
		observed = map[string]attr.Value{}
		for node, v := range m.Instances.Elements() {
			if !v.IsUnknown() {
				observed[node] = v
			}
		}
	}
	setCloud(m, types.MapValueMust(instances.Type, observed))
}

// planInstances keeps the instance of each node that has one and is not moved, and marks the others as unknown. If there is no
// prior state (was is nil), all instances are unknown.
func planInstances(m, was *model.Cluster, moved ...string) {
	if was == nil || m.Nodes.IsUnknown() {
		setCloud(m, types.MapUnknown(instances.Type))
		return
	}
	before, after := was.Instances.Elements(), map[string]attr.Value{}
	for node := range m.Nodes.Elements() {
		after[node] = types.ObjectUnknown(instances.Type.AttrTypes)
		if v, ok := before[node]; ok && !slices.Contains(moved, node) {
			after[node] = v
		}
	}
	setCloud(m, types.MapValueMust(instances.Type, after))
}

func setCloud(m *model.Cluster, all types.Map) {
	switch {
	case m.GCE.IsNull():
		m.Instances, m.NetworkTag = types.MapNull(instances.Type), types.StringNull()
	case m.GCE.IsUnknown() || m.Name.IsUnknown():
		m.Instances, m.NetworkTag = types.MapUnknown(instances.Type), types.StringUnknown()
	default:
		m.Instances, m.NetworkTag = all, types.StringValue(gce.NetworkTag(m.Name.ValueString()))
	}
}
