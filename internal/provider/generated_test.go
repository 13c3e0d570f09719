// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// TestGenerated imports existing resources and builds the configuration that `terraform plan -generate-config-out`
// would generate. That configuration must be valid, and its plan must only adopt keys.
func TestGenerated(t *testing.T) {
	v := newValues(t)
	const place = "ssh:a=ops@10.0.0.1,b=ops@10.0.0.2:2222,c=root@10.0.0.3/10.1.0.3"
	for _, tc := range []struct {
		name, id string
		given    map[string]any
	}{
		{"holdfast_cluster", place, map[string]any{"name": "orders", "ssh": map[string]any{"user": "ops"}, "nodes": map[string]any{
			"a": map[string]any{"address": "10.0.0.1"}, "b": map[string]any{"address": "10.0.0.2", "port": 2222}, "c": map[string]any{"address": "10.0.0.3", "user": "root", "cluster_address": "10.1.0.3"}}}},
		{"holdfast_kv", "with-values:" + place + "#limit", map[string]any{"location": place, "key": "limit", "value": "250"}},
	} {
		kind, _ := v.schemas[tc.name].ValueType().(tftypes.Object)
		v.make(tc.name, kind, v.object(v.schemas[tc.name].Block.Attributes, kind, tc.given))
		state, private := v.imported(tc.name, kind, tc.id)
		config := generated(v.schemas[tc.name].Block.Attributes, state)
		// A generated configuration sets side_disk, which nothing uses while failover is disabled.
		unusedSideDisk := func(d *tfprotov6.Diagnostic) bool { return d.Summary == "The side disk is not used" }
		if said := slices.DeleteFunc(v.try(tc.name, kind, config, false), unusedSideDisk); len(said) > 0 {
			t.Errorf("%s: the generated configuration is refused: %s", tc.name, show(said))
		}
		planned, _ := v.plan(tc.name, kind, state, config, private)
		if tc.name == kvType {
			state = adopting(state)
		}
		diff, err := state.Diff(planned)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range diff {
			t.Errorf("%s: the plan after the import is not empty: %s", tc.name, d)
		}
	}
}

// adopting returns the plan that only adopts an imported key.
func adopting(state tftypes.Value) tftypes.Value {
	return with(state, "modify_index", tftypes.NewValue(tftypes.Number, tftypes.UnknownValue))
}

// TestImportedKey checks that the plan of an imported key only adopts it, however the configuration identifies the cluster, and
// that a new value is an in-place update.
func TestImportedKey(t *testing.T) {
	v := newValues(t)
	const place = "ssh:a=ops@10.0.0.1"
	schema := v.schemas["holdfast_cluster"]
	cluster, _ := schema.ValueType().(tftypes.Object)
	v.make("holdfast_cluster", cluster, v.object(schema.Block.Attributes, cluster, map[string]any{"name": "orders", "ssh": map[string]any{"user": "ops"}, "nodes": map[string]any{"a": map[string]any{"address": "10.0.0.1"}}}))
	schema = v.schemas["holdfast_kv"]
	kind, _ := schema.ValueType().(tftypes.Object)
	config := v.object(schema.Block.Attributes, kind, map[string]any{"location": place, "key": "limit", "value": "250"})
	v.make("holdfast_kv", kind, config)
	state, private := v.imported("holdfast_kv", kind, "with-values:"+place+"#limit")
	for name, config := range map[string]tftypes.Value{"by location": config, "by location and id": with(config, "cluster_id", of(state, "cluster_id"))} {
		if planned, _ := v.plan("holdfast_kv", kind, state, config, private); !planned.Equal(adopting(state)) {
			t.Errorf("%s: planned is %s, the state is %s", name, planned, state)
		}
		other := tftypes.NewValue(tftypes.String, "300")
		if planned, replaces := v.plan("holdfast_kv", kind, state, with(config, "value", other), private); len(replaces) > 0 || !of(planned, "value").Equal(other) || !of(planned, "cluster_id").Equal(of(state, "cluster_id")) {
			t.Errorf("%s: another value replaces the key because of %v: %s", name, replaces, planned)
		}
	}
}

// make plans and applies the creation of a resource.
func (v *values) make(name string, kind tftypes.Type, config tftypes.Value) *tfprotov6.ApplyResourceChangeResponse {
	v.t.Helper()
	none := tftypes.NewValue(kind, nil)
	v.beginPlan(name)
	resp, err := v.server.PlanResourceChange(v.t.Context(), &tfprotov6.PlanResourceChangeRequest{TypeName: name, Config: dynamic(v.t, kind, config),
		PriorState: dynamic(v.t, kind, none), ProposedNewState: dynamic(v.t, kind, config)})
	if err != nil || refusals(resp.Diagnostics) != "" {
		v.t.Fatal(err, show(resp.Diagnostics))
	}
	done, err := v.server.ApplyResourceChange(v.t.Context(), &tfprotov6.ApplyResourceChangeRequest{TypeName: name, Config: dynamic(v.t, kind, config),
		PriorState: dynamic(v.t, kind, none), PlannedState: resp.PlannedState, PlannedPrivate: resp.PlannedPrivate})
	if err != nil || len(done.Diagnostics) > 0 {
		v.t.Fatal(err, show(done.Diagnostics))
	}
	return done
}

// imported returns the state after an import and the refresh that follows it.
func (v *values) imported(name string, kind tftypes.Type, id string) (state tftypes.Value, private []byte) {
	v.t.Helper()
	resp, err := v.server.ImportResourceState(v.t.Context(), &tfprotov6.ImportResourceStateRequest{TypeName: name, ID: id})
	if err != nil || len(resp.Diagnostics) > 0 {
		v.t.Fatal(err, show(resp.Diagnostics))
	}
	one := resp.ImportedResources[0]
	read, err := v.server.ReadResource(v.t.Context(), &tfprotov6.ReadResourceRequest{TypeName: name, CurrentState: one.State, Private: one.Private, CurrentIdentity: one.Identity})
	if err != nil || len(read.Diagnostics) > 0 {
		v.t.Fatal(err, show(read.Diagnostics))
	}
	state, err = read.NewState.Unmarshal(kind)
	if err != nil {
		v.t.Fatal(err)
	}
	return state, read.Private
}

// plan returns the planned state for a configuration.
func (v *values) plan(name string, kind tftypes.Type, state, config tftypes.Value, private []byte) (planned tftypes.Value, replaces []*tftypes.AttributePath) {
	v.t.Helper()
	resp := v.propose(name, kind, state, config, private)
	planned, err := resp.PlannedState.Unmarshal(kind)
	if err != nil || len(resp.Diagnostics) > 0 {
		v.t.Fatal(err, show(resp.Diagnostics))
	}
	return planned, resp.RequiresReplace
}

// propose requests a plan. Like Terraform, it proposes the prior value for computed attributes that the configuration omits.
func (v *values) propose(name string, kind tftypes.Type, state, config tftypes.Value, private []byte) *tfprotov6.PlanResourceChangeResponse {
	v.t.Helper()
	proposed := config
	for _, a := range v.schemas[name].Block.Attributes {
		if a.Computed && of(config, a.Name).IsNull() {
			proposed = with(proposed, a.Name, of(state, a.Name))
		}
	}
	v.beginPlan(name)
	resp, err := v.server.PlanResourceChange(v.t.Context(), &tfprotov6.PlanResourceChangeRequest{TypeName: name, Config: dynamic(v.t, kind, config),
		PriorState: dynamic(v.t, kind, state), ProposedNewState: dynamic(v.t, kind, proposed), PriorPrivate: private})
	if err != nil {
		v.t.Fatal(err)
	}
	return resp
}

// generated returns the configuration that Terraform generates for a state: all configurable attributes except
// sensitive values and optional empty strings.
func generated(attributes []*tfprotov6.SchemaAttribute, state tftypes.Value) tftypes.Value {
	config := state
	for _, a := range attributes {
		now := of(state, a.Name)
		var text string
		empty := now.Type().Is(tftypes.String) && !now.IsNull() && now.As(&text) == nil && text == ""
		if !a.Required && !a.Optional || a.Sensitive || empty && a.Optional {
			config = with(config, a.Name, tftypes.NewValue(now.Type(), nil))
		}
	}
	return config
}
