// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestAccKilled kills engines and agents. Acknowledged writes survive, an engine restarts automatically, the next apply
// restarts an agent, and an election causes no drift.
func TestAccKilled(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, true)
	cfg := s.config("")
	const keys = 64
	var leader string
	var term uint64

	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		Steps: []resource.TestStep{{
			Config: cfg,
		}, {
			PreConfig: func() {
				s.write(keys)
				leader, term = s.leader()
				s.kill(s.status(leader).Engine.PID)
				s.serves(10 * time.Second)
				if now, newer := s.leader(); newer <= term {
					t.Fatalf("%s leads in term %d, %s did in term %d: there was no election", now, newer, leader, term)
				}
				if st := s.status(leader).Engine; st.Restarts != 1 || st.LastExit == "" {
					t.Errorf("the agent reports %d restarts, last exit %q", st.Restarts, st.LastExit)
				}
				s.read(leader, keys)
			},
			Config:   cfg,
			PlanOnly: true, // the plan has to be empty
		}, {
			// Kill all engines simultaneously. Acknowledged writes must be on disk.
			PreConfig: func() {
				for _, n := range s.nodes() {
					s.kill(n.Status.Engine.PID)
				}
				s.serves(20 * time.Second)
				for name := range s.nodes() {
					s.read(name, keys)
				}
			},
			Config:   cfg,
			PlanOnly: true,
		}, {
			PreConfig: func() {
				s.recordPIDs()
				s.kill(s.status("a").Agent.PID)
				s.read("a", keys) // the engine serves without its agent
			},
			Config: cfg,
			ConfigPlanChecks: before(
				expectEffectiveChange("a", "agent", "unreachable", "running"),
				expectChange{tfjsonpath.New("ready_nodes"), "[b c]", "[a b c]"},
			),
			Check: s.sameEngines,
		}, {
			// Kill all agents and the leader's engine. Only an apply restarts them.
			PreConfig: func() {
				leader, _ = s.leader()
				pid := s.status(leader).Engine.PID
				for _, n := range s.nodes() {
					s.kill(n.Status.Agent.PID)
				}
				s.kill(pid)
			},
			Config: cfg,
			ConfigPlanChecks: before(
				expectEffectiveChange("a", "agent", "unreachable", "running"),
				expectEffectiveChange("b", "agent", "unreachable", "running"),
				expectEffectiveChange("c", "agent", "unreachable", "running"),
				plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate),
			),
			Check: func(*terraform.State) error {
				s.serves(10 * time.Second)
				for name := range s.nodes() {
					s.read(name, keys)
				}
				return nil
			},
		}},
	})
}

// leader returns the leader's name and term.
func (s *site) leader() (name string, term uint64) {
	s.t.Helper()
	s.eventually(10*time.Second, func() error {
		nodes := s.nodes()
		name = nodes.Leader()
		p, ok := nodes[name].Partition("default")
		if term = p.Term; !ok {
			return fmt.Errorf("no leader among %v", nodes.Names())
		}
		return nil
	})
	return name, term
}

// write puts n keys, each acknowledged.
func (s *site) write(n int) {
	s.t.Helper()
	c := s.client()
	for i := range n {
		if err := c.Put(s.t.Context(), fmt.Sprintf("acked/%d", i), fmt.Appendf(nil, "value %d", i), api.Write{}); err != nil {
			s.t.Fatal(err)
		}
	}
}

// read checks the first n keys that site.write wrote, through the engine at the address of the node's machine.
func (s *site) read(node string, n int) {
	s.t.Helper()
	machines, err := s.Observe(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	c, err := api.New(api.Config{Addresses: []string{machines[node].Address + ":8500"}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	for i := range n {
		got, err := c.GetValue(s.t.Context(), fmt.Sprintf("acked/%d", i), api.Read{Consistency: api.Consistent})
		if err != nil || string(got) != fmt.Sprintf("value %d", i) {
			s.t.Fatalf("node %s: acked/%d is %q, %v", node, i, got, err)
		}
	}
}
