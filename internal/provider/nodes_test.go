// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// TestAccNodes grows a cluster from three nodes to five and shrinks it again under write load. Existing engines are not
// restarted, new nodes are voters when the apply finishes, and removed nodes leave nothing behind.
func TestAccNodes(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	begin, writes := s.underWrites()
	again, moreWrites := s.underWrites()
	same := func(*terraform.State) error {
		for name, pid := range s.pids {
			if now := s.status(name).Engine.PID; now != pid {
				return fmt.Errorf("the engine of %s was restarted", name)
			}
		}
		return nil
	}
	// An application that depends on node a is left alone while other nodes are added and removed.
	const application = `
resource "terraform_data" "application" {
  triggers_replace = [` + address + `.endpoints["a"], ` + address + `.effective["a"].stores[0].path]
}`
	undisturbed := plancheck.ExpectResourceAction("terraform_data.application", plancheck.ResourceActionNoop)
	three, five := s.config("")+application, s.withNodes(fiveNodes, "")+application
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: three,
		}, {
			PreConfig: func() { s.recordPIDs(); begin() },
			Config:    five,
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate), undisturbed,
				plancheck.ExpectUnknownValue(address, tfjsonpath.New("endpoints").AtMapKey("d"))),
			Check: resource.ComposeAggregateTestCheckFunc(writes, s.hasVoters(5), same, resource.TestCheckResourceAttr(address, "ready_nodes.#", "5")),
		}, {
			Config:           five,
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
		}, {
			Config: s.withNodes("nodes = { a = {}, b = {}, c = {}, d = {}, e = { voter = false } }", "") + application,
			Check:  resource.ComposeAggregateTestCheckFunc(s.hasVoters(4), same),
		}, {
			Config: five,
			Check:  resource.ComposeAggregateTestCheckFunc(s.hasVoters(5), same),
		}, {
			Config: s.withNodes("nodes = { a = {}, b = {}, c = {}, e = {}, f = {} }", "") + application,
			Check:  resource.ComposeAggregateTestCheckFunc(s.hasVoters(5), same),
		}, {
			PreConfig: func() { // one of the nodes to remove is dead
				st := s.status("e")
				s.kill(st.Agent.PID)
				s.kill(st.Engine.PID)
				again()
			},
			Config:           three,
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate), undisturbed),
			Check: resource.ComposeAggregateTestCheckFunc(moreWrites, s.hasVoters(3), same, resource.TestCheckResourceAttr(address, "endpoints.%", "3"),
				func(*terraform.State) error {
					left, err := os.ReadDir(filepath.Join(s.dir, "nodes"))
					if err == nil && len(left) != 3 {
						err = fmt.Errorf("node directories: got %v, want 3", left)
					}
					return err
				}),
		}, {
			Config:           three,
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
		}},
	})
}

// hasVoters checks the number of voters.
func (s *site) hasVoters(want int) resource.TestCheckFunc {
	return func(*terraform.State) error {
		c, err := s.client().RaftConfiguration(s.t.Context(), health.DefaultPartition)
		if err != nil {
			return err
		}
		voters := 0
		for _, server := range c.Servers {
			if server.Voter {
				voters++
			}
		}
		if voters != want {
			return fmt.Errorf("%d servers vote, not %d: %+v", voters, want, c.Servers)
		}
		return nil
	}
}
