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
)

// TestAccUpgrade replaces the cluster's binary under write load, and checks that every engine runs the new one.
func TestAccUpgrade(t *testing.T) {
	t.Parallel()
	s := newSite(t, false)
	begin, writes := s.underWrites()
	idle, idleWrites := s.underWrites() // a latency baseline, measured while nothing changes
	program, err := os.ReadFile(os.Getenv("HOLDFAST_BINARY"))
	if err != nil {
		t.Fatal(err)
	}
	next := filepath.Join(t.TempDir(), "holdfast")
	if err := os.WriteFile(next, append(program, 0), 0o755); err != nil { // a different binary with the same behavior
		t.Fatal(err)
	}
	config := s.config(fmt.Sprintf("binary = %q", next))
	upgraded := func(*terraform.State) error {
		for name, n := range s.nodes() {
			running, err := os.Stat(fmt.Sprintf("/proc/%d/exe", n.Status.Engine.PID))
			if err != nil {
				return err
			}
			if running.Size() != int64(len(program)+1) {
				return fmt.Errorf("the engine of %s runs the wrong binary", name)
			}
			if now := n.Status.Engine.PID; now == s.pids[name] {
				return fmt.Errorf("the engine of %s was not restarted", name)
			}
		}
		return nil
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: s.config(""),
		}, {
			PreConfig: func() { s.recordPIDs(); begin() },
			Config:    config,
			Check:     resource.ComposeAggregateTestCheckFunc(writes, upgraded),
		}, {
			PreConfig:        idle,
			Config:           config,
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
			Check:            idleWrites,
		}},
	})
}
