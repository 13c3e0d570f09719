// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestAccDriftCheck runs examples/drift-check against a healthy cluster, a hung engine, and failing backups.
func TestAccDriftCheck(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	tf := newWorkdir(s)
	tf.env = append(tf.env, "TF_VAR_directory="+s.dir)
	example := func(name string) string {
		b, err := os.ReadFile(filepath.Join("../../examples/drift-check", name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	tf.file("main.tf", example("main.tf"))
	tf.file("health.tf", example("health.tf"))
	check := []string{"plan", "-lock=false", "-detailed-exitcode", "-var", "require_healthy=true"}
	expect := func(out string, warnings int, texts ...string) {
		t.Helper()
		if got := strings.Count(out, "Warning:") - strings.Count(out, "Warning: Provider development overrides"); got != warnings {
			t.Errorf("%d warnings, want %d:\n%s", got, warnings, out)
		}
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				t.Errorf("%q is missing:\n%s", text, out)
			}
		}
	}

	tf.must(0, "apply", "-auto-approve")
	expect(tf.must(0, check...), 0)

	hung := s.status("c").Engine.PID
	if err := syscall.Kill(hung, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	expect(tf.must(2, append(check, "-out=plan")...), 1, "node c: the engine does not respond", `"node c: restart engine (it does not respond)"`)
	tf.must(0, "apply", "plan")
	if pid := s.status("c").Engine.PID; pid == hung {
		t.Error("the hung engine was not restarted")
	}

	missing := filepath.Join(tf.dir, "missing")
	tf.file("backup_override.tf", `resource "holdfast_cluster" "this" {
  backup = { destination = "file://`+missing+`", allow_unencrypted = true }
}`)
	tf.must(0, "apply", "-auto-approve")
	s.eventually(30*time.Second, func() error {
		if !slices.ContainsFunc(s.nodes().Health().Findings, func(f health.Finding) bool { return f.Kind == health.Backup }) {
			return errors.New("no backup has failed yet")
		}
		return nil
	})
	expect(tf.must(1, check...), 1, "Warning: Backups are failing", "The cluster's health is degraded.", missing)

	script := exec.CommandContext(t.Context(), "sh", "-c", example("check.sh"), "check.sh", "-var", "require_healthy=true")
	script.Dir, script.Env = tf.dir, append(slices.Clone(tf.env), "TERRAFORM="+tf.binary)
	if out, err := script.CombinedOutput(); script.ProcessState.ExitCode() != 4 {
		t.Errorf("check.sh for an unhealthy cluster: %v:\n%s", err, out)
	}
}

// TestAccQuorumGate runs the example of holdfast_cluster_status as the manual prints it. It fails if the data source refers to the
// cluster directly, or moves into the check block.
func TestAccQuorumGate(t *testing.T) {
	t.Parallel()
	needAcceptance(t)
	tf := newWorkdir(newSite(t, os.Geteuid() != 0))
	tf.variable("directory", tf.site.dir)
	cluster, err := os.ReadFile("../../examples/drift-check/main.tf")
	tf.check(err)
	example, err := os.ReadFile("../../examples/data-sources/holdfast_cluster_status/data-source.tf")
	tf.check(err)
	tf.file("main.tf", strings.Replace(string(cluster), `"this"`, `"orders"`, 1))
	tf.file("status.tf", string(example))
	const required = "-var=require_quorum=true"

	tf.must(0, "apply", "-auto-approve", required)
	tf.planIsQuiet()
	tf.must(0, "plan", "-detailed-exitcode", required)

	_, err = tf.Node("c").Agent().Stop(t.Context())
	tf.check(err)
	tf.requireOutput(tf.must(1, "plan", required), "no voter to spare")
	tf.planShows(2, "The cluster is degraded and cannot lose another voter", "node c: start engine")
	tf.must(0, "apply", "planned")
	tf.planIsQuiet()
	tf.must(0, "plan", "-detailed-exitcode", required)
	tf.must(0, "destroy", "-auto-approve")
}

// TestAccNotObserved: examples/drift-check fails while the machines cannot be reached, although the plan is empty.
func TestAccNotObserved(t *testing.T) {
	t.Parallel()
	f := newMachines(t)
	check, err := os.ReadFile("../../examples/drift-check/health.tf")
	if err != nil {
		t.Fatal(err)
	}
	outage := func(err error) func() {
		return func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.outage = err
		}
	}
	checked := overSSH("") + strings.NewReplacer("holdfast_cluster.this", address, "var.require_healthy", "true").Replace(string(check))
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		Steps: []resource.TestStep{
			{Config: checked, Check: resource.TestCheckResourceAttr("data.holdfast_cluster_status.drift_check.0", "failure_tolerance", "1")},
			{PreConfig: outage(problem.NoAnswer("no machine responds")), Config: checked, PlanOnly: true, ExpectError: errorPattern("status could not be read", "no machine responds")},
			{PreConfig: outage(nil), Config: checked, PlanOnly: true},
		},
	})
}
