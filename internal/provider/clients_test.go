// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestAccClient creates a cluster with a client node, and writes and reads through that node. One apply restores the
// node after its processes are killed, and another removes it completely. No other engine is restarted.
func TestAccClient(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	cfg := s.withNodes("nodes = { a = {}, b = {}, c = {}, d = { server = false } }", "")
	through := func(value string) resource.TestCheckFunc {
		return func(*terraform.State) error {
			st := s.status("d")
			if st.Engine.Leader == "" || len(st.Stores) > 0 {
				return fmt.Errorf("the client sees the leader %q, and has the stores %v", st.Engine.Leader, st.Stores)
			}
			c, err := api.New(api.Config{Addresses: []string{st.Engine.HTTPAddress}})
			if err != nil {
				return err
			}
			defer c.Close()
			if err := c.Put(t.Context(), "k", []byte(value), api.Write{}); err != nil {
				return err
			}
			return s.readsEverywhere("k", value)(nil)
		}
	}
	alive := func(want bool) resource.TestCheckFunc {
		return func(*terraform.State) error {
			all, err := s.client().Members(t.Context(), false)
			if is := slices.ContainsFunc(all, func(m api.Member) bool { return m.Name == "d" && m.Status == api.MemberAlive }); err == nil && is != want {
				err = fmt.Errorf("the members are %+v", all)
			}
			return err
		}
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: cfg,
			Check: resource.ComposeAggregateTestCheckFunc(through("first"), s.hasVoters(3), alive(true),
				resource.TestCheckResourceAttr(address, "ready_nodes.#", "4"), resource.TestCheckResourceAttr(address, "endpoints.%", "4"),
				resource.TestCheckResourceAttr(address, "nodes.d.voter", "false")),
		}, {
			Config:           cfg,
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
		}, {
			PreConfig: func() {
				s.recordPIDs()
				st := s.status("d")
				s.kill(st.Agent.PID)
				s.kill(st.Engine.PID)
				delete(s.pids, "d")
			},
			Config:           cfg,
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate)),
			Check:            through("second"),
		}, {
			Config:      s.withNodes("nodes = { a = {}, b = {}, c = {}, d = {} }", ""),
			ExpectError: errorPattern("nodes.d.server: false → true"),
		}, {
			Config: s.config(""),
			Check:  resource.ComposeAggregateTestCheckFunc(alive(false), s.hasVoters(3), s.sameEngines, s.readsEverywhere("k", "second")),
		}, {
			Config:           s.config(""),
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
		}},
	})
}

// TestAccBrokenClient changes a key while another program has the port of a client node.
func TestAccBrokenClient(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	const nodes = "nodes = { a = {}, x = { server = false } }\ntls = {}"
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		Steps: []resource.TestStep{{
			Config: s.withPool(nodes, "old", ""),
		}, {
			PreConfig:          func() { s.takePort("x") },
			Config:             s.withPool(nodes, "new", ""),
			Check:              resource.TestCheckResourceAttr("holdfast_kv.k", "value", "new"),
			ExpectNonEmptyPlan: true,
		}},
	})
}
