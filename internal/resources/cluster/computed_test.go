// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"maps"
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// TestHideUncertain checks which nodes stay known while one value of the configuration is unknown.
func TestHideUncertain(t *testing.T) {
	const config = `{` + attributes + `, ` + overSSH + `, "nodes": {"a": {"voter": true, "address": "10.0.0.1"}, "b": {"voter": true, "address": "10.0.0.2"}}}`
	root := tftypes.NewAttributePath()
	for name, tc := range map[string]struct {
		unknown              *tftypes.AttributePath
		drifted              string
		endpoints, effective []string
	}{
		"the binary":            {unknown: root.WithAttributeName("binary"), endpoints: []string{"a", "b"}, effective: []string{"a", "b"}},
		"the binary, and drift": {unknown: root.WithAttributeName("binary"), drifted: "a", endpoints: []string{"a", "b"}, effective: []string{"b"}},
		"the failover mode":     {unknown: root.WithAttributeName("wal_failover"), endpoints: []string{"a", "b"}},
		"one address": {unknown: root.WithAttributeName("nodes").WithElementKeyString("b").WithAttributeName("address"),
			endpoints: []string{"a"}, effective: []string{"a", "b"}},
		"one node":  {unknown: root.WithAttributeName("nodes").WithElementKeyString("b"), endpoints: []string{"a"}, effective: []string{"a"}},
		"all nodes": {unknown: root.WithAttributeName("nodes")},
	} {
		t.Run(name, func(t *testing.T) {
			was := modelOf(t, config, nil)
			m := modelOf(t, config, tc.unknown)
			nodes := map[string]effective.Node{}
			for _, name := range []string{"a", "b"} {
				n := effective.Node{Agent: effective.AgentRunning, AgentVersion: types.StringValue("1"), WALFailover: effective.Mode{Sides: []string{}},
					Stores: []effective.Store{{Path: "/data"}}}
				n = effective.Planned(configured(t, config), name, n, nil)
				if name == tc.drifted {
					n.SpecDifferences = []string{"log.level: debug → info"}
				}
				nodes[name] = n
			}
			var ds diag.Diagnostics
			was.Effective, ds = effective.Value(t.Context(), nodes)
			was.Endpoints = types.MapValueMust(types.StringType, map[string]attr.Value{"a": types.StringValue("url a"), "b": types.StringValue("url b")})

			old := configured(t, config)
			want, unknown := model.Assume(t.Context(), planOf(t, config, tc.unknown), tfsdk.State(planOf(t, config, nil)), old, &ds)
			ds.Append(planComputed(t.Context(), &m, &was, want, nodes, nil, nil)...)
			hideUncertain(t.Context(), &m, &was, plan.Update{Unknown: unknown}, &ds)
			if ds.HasError() {
				t.Fatal(ds)
			}
			if got := knownKeys(m.Endpoints); !slices.Equal(got, tc.endpoints) {
				t.Errorf("known endpoints: %v, want %v", got, tc.endpoints)
			}
			if got := knownKeys(m.Effective); !slices.Equal(got, tc.effective) {
				t.Errorf("known nodes of effective: %v, want %v", got, tc.effective)
			}
		})
	}
}

// modelOf decodes a configuration, with the value at the given path unknown.
func modelOf(t *testing.T, config string, unknown *tftypes.AttributePath) model.Cluster {
	t.Helper()
	var m model.Cluster
	if ds := planOf(t, config, unknown).Get(t.Context(), &m); ds.HasError() {
		t.Fatal(ds)
	}
	return m
}

func planOf(t *testing.T, config string, unknown *tftypes.AttributePath) tfsdk.Plan {
	t.Helper()
	s := model.Schema(t.Context())
	v, err := (&tfprotov6.DynamicValue{JSON: []byte(config)}).Unmarshal(s.Type().TerraformType(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	v, err = tftypes.Transform(v, func(at *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) {
		if unknown != nil && at.Equal(unknown) {
			return tftypes.NewValue(v.Type(), tftypes.UnknownValue), nil
		}
		return v, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tfsdk.Plan{Raw: v, Schema: s}
}

func knownKeys(m types.Map) []string {
	elements := m.Elements()
	maps.DeleteFunc(elements, func(_ string, v attr.Value) bool { return v.IsUnknown() })
	return slices.Sorted(maps.Keys(elements))
}
