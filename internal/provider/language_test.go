// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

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
// The later one waits for its turn, and no write fails.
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
	runners[0].file("progress", "")
	runners[1].file("terraform.tfstate", string(state))
	for i, tf := range runners {
		tf.configure(fmt.Sprintf("raft_trailing_logs = %d", 20000+i))
		tf.must(0, "plan", "-out=saved")
	}

	begin, writes := s.underWrites()
	begin()
	earlier, earlierOut := runners[0].command("apply", "-no-color", "saved")
	later, laterOut := runners[1].command("apply", "-no-color", "saved")
	earlierEnded := runners[0].start(earlier)
	runners[0].awaitProgress("raft_trailing_logs")
	resume := suspend(t, earlier) // it keeps its lease for a minute
	laterEnded := runners[1].start(later)
	runners[1].awaitProgress("waiting for another apply")
	resume()
	if err := <-earlierEnded; err != nil {
		t.Errorf("the earlier apply: %v\n%s", err, earlierOut)
	}
	if err := <-laterEnded; err != nil {
		t.Errorf("the later apply: %v\n%s", err, laterOut)
	}
	if err := errors.Join(writes(nil), s.hasVoters(3)(nil)); err != nil {
		t.Error(err)
	}

	runners[0].must(0, "apply", "-auto-approve")
	runners[0].must(0, "plan", "-detailed-exitcode")
	runners[0].must(0, "destroy", "-auto-approve")
}

// awaitProgress waits until the running command has reported these words.
func (tf *workdir) awaitProgress(words string) {
	tf.t.Helper()
	tf.eventually(time.Minute, func() error {
		progress, err := os.ReadFile(tf.progress)
		if err == nil && !strings.Contains(string(progress), words) {
			err = fmt.Errorf("the progress lacks %q:\n%s", words, progress)
		}
		return err
	})
}

// suspend stops a running Terraform and its provider until resume is called or the test ends.
func suspend(t *testing.T, cmd *exec.Cmd) (resume func()) {
	t.Helper()
	signal := func(s syscall.Signal) {
		if err := syscall.Kill(-cmd.Process.Pid, s); err != nil {
			t.Error(err)
		}
	}
	signal(syscall.SIGSTOP)
	resume = sync.OnceFunc(func() { signal(syscall.SIGCONT) })
	t.Cleanup(resume)
	return resume
}
