// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"fmt"

	tfjson "github.com/hashicorp/terraform-json"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"
)

// address is the cluster's resource address in all test configurations.
const address = "holdfast_cluster.c"

// config returns the configuration of a three-node cluster in the site, with the extra attributes in body.
func (s *site) config(body string) string {
	return s.withNodes("nodes = { a = {}, b = {}, c = {} }", body)
}

// withNodes is like config, but takes the "nodes" attribute.
func (s *site) withNodes(nodes, body string) string {
	return fmt.Sprintf(`
resource "holdfast_cluster" "c" {
  name                = "acc"
  local               = { directory = %q }
  %s
  deletion_protection = false
  %s
}
`, s.dir, nodes, body)
}

// expectChange checks that a plan updates an attribute from one given value to another.
type expectChange struct {
	at       tfjsonpath.Path
	from, to any
}

// expectEffectiveChange returns a check that the plan changes an attribute in a node's "effective" object between the given values.
func expectEffectiveChange(node, attribute string, from, to any, deeper ...string) expectChange {
	at := tfjsonpath.New("effective").AtMapKey(node).AtMapKey(attribute)
	for _, name := range deeper {
		at = at.AtMapKey(name)
	}
	return expectChange{at: at, from: from, to: to}
}

func (d expectChange) CheckPlan(_ context.Context, req plancheck.CheckPlanRequest, resp *plancheck.CheckPlanResponse) {
	for _, rc := range req.Plan.ResourceChanges {
		if rc.Address != address {
			continue
		}
		if !rc.Change.Actions.Update() {
			resp.Error = fmt.Errorf("%s: %v is planned, not an update", address, rc.Change.Actions)
			return
		}
		resp.Error = d.compare(rc.Change)
		return
	}
	resp.Error = fmt.Errorf("the plan does not name %s", address)
}

// expectPriorValue checks a value in the plan's prior state.
type expectPriorValue struct {
	at   tfjsonpath.Path
	want any
}

func (s expectPriorValue) CheckPlan(_ context.Context, req plancheck.CheckPlanRequest, resp *plancheck.CheckPlanResponse) {
	for _, rc := range req.Plan.ResourceChanges {
		if rc.Address != address {
			continue
		}
		got, err := tfjsonpath.Traverse(rc.Change.Before, s.at)
		if err == nil && fmt.Sprint(got) != fmt.Sprint(s.want) {
			err = fmt.Errorf("%s is %v in the state, not %v", s.at, got, s.want)
		}
		resp.Error = err
		return
	}
	resp.Error = fmt.Errorf("the plan does not name %s", address)
}

func (d expectChange) compare(c *tfjson.Change) error {
	from, err := tfjsonpath.Traverse(c.Before, d.at)
	if err != nil {
		return fmt.Errorf("before: %w", err)
	}
	to, err := tfjsonpath.Traverse(c.After, d.at)
	if err != nil {
		return fmt.Errorf("after: %w", err)
	}
	if fmt.Sprint(from) != fmt.Sprint(d.from) || fmt.Sprint(to) != fmt.Sprint(d.to) {
		return fmt.Errorf("%s: the plan shows %v → %v, want %v → %v", d.at, from, to, d.from, d.to)
	}
	return nil
}

// before runs the checks on a step's plan, and requires an empty plan after the apply.
func before(checks ...plancheck.PlanCheck) resource.ConfigPlanChecks {
	return resource.ConfigPlanChecks{PreApply: checks, PostApplyPostRefresh: []plancheck.PlanCheck{plancheck.ExpectEmptyPlan()}}
}
