// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package effective

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// Of decodes the "effective" attribute, and omits nodes that are unknown. In the plan of an unresponsive node,
// only agent_version is unknown.
func Of(ctx context.Context, m *model.Cluster, ds *diag.Diagnostics) map[string]Node {
	if m.Effective.IsNull() || m.Effective.IsUnknown() {
		return nil
	}
	nodes := map[string]Node{}
	known := m.Effective.Elements()
	maps.DeleteFunc(known, func(_ string, v attr.Value) bool { return v.IsUnknown() })
	ds.Append(types.MapValueMust(model.EffectiveType().ElemType, known).ElementsAs(ctx, &nodes, false)...)
	return nodes
}

// Value encodes the attribute.
func Value(ctx context.Context, nodes map[string]Node) (types.Map, diag.Diagnostics) {
	return types.MapValueFrom(ctx, model.EffectiveType().ElemType, nodes)
}

// PlannedValue returns the planned "effective" map, with one element per name. Elements that known lacks are
// unknown.
func PlannedValue(ctx context.Context, names []string, known map[string]Node, ds *diag.Diagnostics) types.Map {
	attributes := model.EffectiveType().ElemType.(types.ObjectType).AttrTypes //nolint:forcetypeassert // the elements of a nested map are objects
	all := map[string]attr.Value{}
	for _, name := range names {
		all[name] = types.ObjectUnknown(attributes)
		if n, ok := known[name]; ok {
			v, d := types.ObjectValueFrom(ctx, attributes, n)
			ds.Append(d...)
			all[name] = v
		}
	}
	v, d := types.MapValue(model.EffectiveType().ElemType, all)
	ds.Append(d...)
	return v
}

// OnUnknownMachine returns n without the values that its machine determines rather than the configuration.
func (n Node) OnUnknownMachine() Node {
	n.AgentVersion = types.StringUnknown()
	return n
}
