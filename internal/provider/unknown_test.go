// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestUnknownValues makes each part of an edited configuration unknown in turn. No refusal may appear, one that does not
// depend on that part must stay, and the plan with the final value must agree with all that the first plan knew.
// The parts come from the schema. Without hideUncertain, the last rule fails.
func TestUnknownValues(t *testing.T) {
	tier.Costly(t)
	const (
		a    = `"a": {"address": "10.0.0.1", "instance_id": "i-a"}`
		bc   = `"b": {"address": "10.0.0.2", "instance_id": "i-b"}, "c": {"address": "10.0.0.3", "instance_id": "i-c"}`
		d    = `"d": {"address": "10.0.0.4", "instance_id": "i-d", "stores": [{"match": {"serial": "D"}}], "host_keys": ["` + pinned + `"]}`
		e    = `"e": {"address": "10.0.0.5", "instance_id": "i-e"}`
		head = `"ssh": {"user": "ops"}, "name": "orders", `
		abc  = `"nodes": {` + a + `, ` + bc + `}`
	)
	c := newPlannedCluster(t, head+abc)
	for _, edit := range []struct {
		name, config string
		refusal      string
		dependsOn    string // the top-level attribute that decides the refusal
		omitted      bool   // also try the attributes that the configuration omits
	}{
		{name: "nothing", config: head + abc},
		{name: "unprotect", config: head + abc + `, "deletion_protection": false`},
		{name: "many changes", omitted: true, config: head + `"nodes": {` + a + `, ` + bc + `, ` + d + `}, "domain": "example", "http_hosts": ["x.example"],
			"raft_logstore": {"backend": "boltdb"}, "stores": [{"disk": {"size_gb": 20}}], "wal_failover": {"mode": "side-disk"},
			"tls": {"ca_rotation": "1"}, "settings": {"acl.enabled": "false"}, "backup": {"destination": "file:///backups"},
			"load_balancer": {"health_port": 8502}, "log": {"buffering": {}},
			"provision": [{"name": "motd", "file": {"path": "/etc/motd", "content": "x"}}]`},
		{name: "move", config: head + strings.Replace(abc, "10.0.0.3", "10.0.0.9", 1)},
		{name: "rename", config: strings.Replace(head, "orders", "sales", 1) + abc, refusal: "cannot be changed", dependsOn: "name"},
		{name: "shrink", omitted: true, config: head + `"nodes": {` + a + `}`, refusal: "lose the quorum", dependsOn: "nodes"},
		{name: "replace two", config: head + `"nodes": {` + a + `, ` + d + `, ` + e + `}`, refusal: "lose the quorum", dependsOn: "nodes"},
	} {
		config := c.parse(edit.config)
		final := c.planFor(config)
		refused := refusals(final.Diagnostics)
		if (refused == "") != (edit.refusal == "") || !strings.Contains(refused, edit.refusal) {
			t.Fatalf("%s: refusals: %q, want %q", edit.name, refused, edit.refusal)
		}
		for _, at := range c.configurable(config, edit.omitted) {
			if !tier.Has(tier.Long) && !at.LastStep().Equal(tftypes.AttributeName("instance_id")) {
				continue
			}
			first := c.planFor(unknownAt(config, at))
			for _, said := range first.Diagnostics {
				if said.Severity == tfprotov6.DiagnosticSeverityError && !strings.Contains(refused, said.Summary) {
					t.Errorf("%s: an unknown %s is refused: %s: %s", edit.name, at, said.Summary, said.Detail)
				}
			}
			decides := at.Equal(tftypes.NewAttributePath().WithAttributeName(edit.dependsOn))
			if !decides && !strings.Contains(refusals(first.Diagnostics), edit.refusal) {
				t.Errorf("%s: an unknown %s hides the refusal", edit.name, at)
			}
			if refused == "" {
				for _, differs := range contradictions(c.decode(first.PlannedState), c.decode(final.PlannedState)) {
					t.Errorf("%s: after an unknown %s, the second plan changes %s", edit.name, at, differs)
				}
			}
		}
	}
}

// plannedCluster is a cluster on fake machines, with the state that Terraform would keep for it.
type plannedCluster struct {
	*values

	kind    tftypes.Type
	state   *tfprotov6.DynamicValue
	private []byte
}

const clusterType = "holdfast_cluster"

func newPlannedCluster(t *testing.T, attributes string) *plannedCluster {
	t.Helper()
	c := &plannedCluster{values: newValues(t)}
	c.kind = c.schemas[clusterType].ValueType()
	done := c.make(clusterType, c.kind, c.parse(attributes))
	read, err := c.server.ReadResource(t.Context(), &tfprotov6.ReadResourceRequest{TypeName: clusterType,
		CurrentState: done.NewState, Private: done.Private, CurrentIdentity: done.NewIdentity})
	if err != nil || refusals(read.Diagnostics) != "" {
		t.Fatal(err, show(read.Diagnostics))
	}
	if !bytes.Equal(read.Private, done.Private) {
		t.Errorf("the refresh changes the private state, which Terraform reports as drift:\n%s\nwas:\n%s", read.Private, done.Private)
	}
	c.state = read.NewState
	c.private = read.Private
	return c
}

func (c *plannedCluster) parse(attributes string) tftypes.Value {
	return c.decode(&tfprotov6.DynamicValue{JSON: []byte("{" + attributes + "}")})
}

func (c *plannedCluster) decode(encoded *tfprotov6.DynamicValue) tftypes.Value {
	v, err := encoded.Unmarshal(c.kind)
	if err != nil {
		c.t.Fatal(err)
	}
	return v
}

func (c *plannedCluster) planFor(config tftypes.Value) *tfprotov6.PlanResourceChangeResponse {
	return c.propose(clusterType, c.kind, c.decode(c.state), config, c.private)
}

// configurable returns the paths of all parts of a configuration that a user can set, with or without the omitted ones.
func (c *plannedCluster) configurable(config tftypes.Value, omitted bool) (all []*tftypes.AttributePath) {
	for _, a := range c.schemas[clusterType].Block.Attributes {
		if !a.Optional && !a.Required {
			continue
		}
		_ = tftypes.Walk(of(config, a.Name), func(at *tftypes.AttributePath, v tftypes.Value) (bool, error) { // it returns no error
			if v.IsNull() && !omitted {
				return false, nil
			}
			steps := slices.Insert(at.Steps(), 0, tftypes.AttributePathStep(tftypes.AttributeName(a.Name)))
			all = append(all, tftypes.NewAttributePathWithSteps(steps))
			return true, nil
		})
	}
	return all
}

func unknownAt(config tftypes.Value, unknown *tftypes.AttributePath) tftypes.Value {
	changed, _ := tftypes.Transform(config, func(at *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) { // it returns no error
		if at.Equal(unknown) {
			return tftypes.NewValue(v.Type(), tftypes.UnknownValue), nil
		}
		return v, nil
	})
	return changed
}

// contradictions returns the paths of the known values of a first plan that the second plan changes.
func contradictions(first, second tftypes.Value) (all []string) {
	size := func(v tftypes.Value) int {
		var list []tftypes.Value
		if v.As(&list) == nil {
			return len(list)
		}
		return len(parts(v))
	}
	_ = tftypes.Walk(first, func(at *tftypes.AttributePath, was tftypes.Value) (bool, error) { // it returns no error
		found, _, err := tftypes.WalkAttributePath(second, at)
		is, _ := found.(tftypes.Value)
		switch {
		case !was.IsKnown(), err == nil && was.Equal(is):
		case err != nil, was.IsFullyKnown(), !is.IsKnown(), size(was) != size(is):
			all = append(all, at.String())
		default:
			return true, nil
		}
		return false, nil
	})
	return all
}
