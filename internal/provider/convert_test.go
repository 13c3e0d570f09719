// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

// TestAccBackend changes the log backend under write load: first on a canary node, then on all nodes, then back. Each
// plan shows the old and new backend, and the plan after each apply is empty.
func TestAccBackend(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, true)
	// A plan refuses to convert a log that writes to its side disk. With the default threshold, a busy machine causes that.
	failover := `wal_failover = { mode = "side-disk" }
settings = { "storage.wal_failover.unhealthy_op_threshold" = "20s" }`
	canary := func(backend string) string {
		return fmt.Sprintf("nodes = { a = {}, b = {}, c = { raft_logstore = { backend = %q } } }", backend)
	}
	toCanary, canaryWrites := s.underWrites()
	toAll, allWrites := s.underWrites()
	back, backWrites := s.underWrites()
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: s.config(failover),
			Check:  s.usesBackends(map[string]string{"a": "wal", "b": "wal", "c": "wal"}),
		}, {
			PreConfig:        toCanary,
			Config:           s.withNodes(canary("boltdb"), failover),
			ConfigPlanChecks: before(expectEffectiveChange("c", "raft_logstore", "wal", "boltdb", "backend")),
			Check:            resource.ComposeAggregateTestCheckFunc(canaryWrites, s.usesBackends(map[string]string{"a": "wal", "b": "wal", "c": "boltdb"})),
		}, {
			PreConfig:        toAll,
			Config:           s.config(failover + "\n" + `raft_logstore = { backend = "boltdb" }`),
			ConfigPlanChecks: before(expectEffectiveChange("a", "raft_logstore", "wal", "boltdb", "backend")),
			Check:            resource.ComposeAggregateTestCheckFunc(allWrites, s.usesBackends(map[string]string{"a": "boltdb", "b": "boltdb", "c": "boltdb"})),
		}, {
			PreConfig:        back,
			Config:           s.config(failover),
			ConfigPlanChecks: before(expectEffectiveChange("b", "raft_logstore", "boltdb", "wal", "backend")),
			Check:            resource.ComposeAggregateTestCheckFunc(backWrites, s.usesBackends(map[string]string{"a": "wal", "b": "wal", "c": "wal"})),
		}, {
			Config:           s.config(failover),
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
		}},
	})
}

// usesBackends checks the log backend of each node.
func (s *site) usesBackends(backends map[string]string) resource.TestCheckFunc {
	return func(*terraform.State) error {
		var errs []error
		for name, n := range s.nodes() {
			if st := n.Status.Engine.Stores.Stores[0]; st.EffectiveBackend != backends[name] || st.ConfiguredBackend != backends[name] {
				errs = append(errs, fmt.Errorf("node %s: its log is kept in %s, %s is configured", name, st.EffectiveBackend, st.ConfiguredBackend))
			}
		}
		return errors.Join(errs...)
	}
}
