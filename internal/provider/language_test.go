// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const requiredProviders = `
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
`

// TestAccRefactored moves a cluster into a for_each that also creates a second one. A provider that is configured from the
// second cluster's outputs writes a key in the same apply. Neither that nor replacing the second cluster disturbs the first.
func TestAccRefactored(t *testing.T) {
	t.Parallel()
	first := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	second := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(first)
	tf.configureSingleNode("acc", open)
	tf.must(0, "apply", "-auto-approve")
	first.write(8)
	first.recordPIDs()
	original := maps.Clone(first.pids)

	clusters := func(nodes string) string {
		return requiredProviders + fmt.Sprintf(`
moved {
  from = holdfast_cluster.c
  to   = holdfast_cluster.all["acc"]
}
resource "holdfast_cluster" "all" {
  for_each = { acc = %q, other = %q }

  name                = each.key
  local               = { directory = each.value }
  nodes               = { for name in each.key == "acc" ? ["a"] : %s : name => {} }
  deletion_protection = false
}
provider "holdfast" {
  alias = "other"
  api   = { endpoints = holdfast_cluster.all["other"].endpoints }
}
resource "holdfast_kv" "limit" {
  provider = holdfast.other
  key      = "limit"
  value    = "250"
}
`, first.dir, second.dir, nodes)
	}
	apply := func() {
		t.Helper()
		tf.must(0, "apply", "-auto-approve")
		tf.must(0, "plan", "-detailed-exitcode")
		value, err := second.client().GetValue(t.Context(), "limit", api.Read{})
		if err != nil || string(value) != "250" {
			t.Fatalf("the second cluster's key is %q: %v", value, err)
		}
	}
	tf.file("main.tf", clusters(`["a"]`))
	apply()
	tf.file("main.tf", clusters(`["a", "b"]`)) // the provider's endpoints are partly unknown, while the key is in the state
	apply()
	// Terraform does not tie a key to its provider's configuration, so only the next refresh misses it.
	tf.must(0, "apply", "-auto-approve", `-replace=holdfast_cluster.all["other"]`)
	apply()

	first.read("a", 8)
	first.recordPIDs()
	if !maps.Equal(original, first.pids) {
		t.Errorf("the first cluster's engine was restarted: %v, then %v", original, first.pids)
	}
	tf.must(0, "destroy", "-auto-approve")
}

// TestAccTwoAppliesAtOnce starts two rolling restarts from copies of one state, as two runners without a state lock would.
// They take turns, or the later one asks for a new plan. No write fails.
func TestAccTwoAppliesAtOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	runners := []*workdir{newWorkdir(s), newWorkdir(s)}
	runners[0].configure("")
	runners[0].must(0, "apply", "-auto-approve")
	state, err := os.ReadFile(filepath.Join(runners[0].dir, "terraform.tfstate"))
	if err != nil {
		t.Fatal(err)
	}
	runners[1].file("terraform.tfstate", string(state))
	for i, tf := range runners {
		tf.configure(fmt.Sprintf("raft_trailing_logs = %d", 20000+i))
		tf.must(0, "plan", "-out=saved")
	}

	begin, writes := s.underWrites()
	begin()
	var results []func() (string, error)
	for _, tf := range runners {
		cmd, out := tf.command("apply", "-no-color", "saved")
		ended := tf.start(cmd)
		results = append(results, func() (string, error) {
			err := <-ended
			return strings.Join(strings.Fields(out.String()), " "), err
		})
	}
	succeeded := 0
	for _, result := range results {
		out, err := result()
		if err == nil {
			succeeded++
		} else if !strings.Contains(out, "Plan again") {
			t.Errorf("an apply failed without asking for a new plan: %s", out)
		}
	}
	if succeeded == 0 {
		t.Error("both applies failed")
	}
	if err := errors.Join(writes(nil), s.hasVoters(3)(nil)); err != nil {
		t.Error(err)
	}

	runners[0].must(0, "apply", "-auto-approve")
	runners[0].must(0, "plan", "-detailed-exitcode")
	runners[0].must(0, "destroy", "-auto-approve")
}
