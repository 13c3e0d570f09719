// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const createFirst = "\nlifecycle { create_before_destroy = true }"

// failing returns an attribute with which a creation fails after its engine has started.
func (tf *workdir) failing() string {
	return fmt.Sprintf("\nrestore_from = \"file://%s\"", tf.t.TempDir())
}

// clusterID returns the ID of the cluster in the site's directory.
func (s *site) clusterID() string {
	s.t.Helper()
	_, id, _, err := s.Adopt(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return id
}

// expectTainted checks whether the state has a tainted resource.
func (tf *workdir) expectTainted(want bool) {
	tf.t.Helper()
	state, err := os.ReadFile(filepath.Join(tf.dir, "terraform.tfstate"))
	if err != nil || strings.Contains(string(state), `"status": "tainted"`) != want {
		tf.t.Fatalf("want tainted %t: %v\n%s", want, err, state)
	}
}

// TestAccFailedCreationIsReplaced checks that a creation that fails before the cluster accepts clients is an error. A
// destroy then removes the cluster and an apply replaces it, even though it is protected, and even if the new configuration
// could not adopt it.
func TestAccFailedCreationIsReplaced(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	tf.configureSingleNode("acc", guarded+tf.failing())
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "The restore failed", "the next apply replaces it")
	tf.expectTainted(true)
	tf.must(0, "destroy", "-auto-approve")
	s.nothingLeft()

	tf.must(1, "apply", "-auto-approve")
	failed := s.clusterID()
	tf.configureSingleNode("renamed", guarded)
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
	if s.clusterID() == failed {
		t.Error("the cluster was not replaced")
	}
	s.write(1)
	tf.requireOutput(tf.must(1, "destroy", "-auto-approve"), "The cluster is protected")
	tf.ok(destroy(s.dir))
}

// TestAccFailedCreationIsResumed: the cluster of a failed creation is completed after terraform untaint, and with
// create_before_destroy, which must not destroy it afterwards.
func TestAccFailedCreationIsResumed(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	for _, lifecycle := range []string{"", createFirst} {
		tf.configureSingleNode("acc", open+lifecycle+tf.failing())
		tf.must(1, "apply", "-auto-approve")
		failed := s.clusterID()
		if lifecycle == "" {
			cmd, out := tf.command("untaint", "holdfast_cluster.c")
			if err := <-tf.start(cmd); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		} else {
			tf.must(1, "apply", "-auto-approve") // the state now has a deposed object too
		}
		tf.configureSingleNode("acc", open+lifecycle)
		tf.must(0, "apply", "-auto-approve")
		tf.must(0, "plan", "-detailed-exitcode")
		if s.clusterID() != failed {
			t.Errorf("%q: the cluster was %s, and is %q", lifecycle, failed, s.clusterID())
		}
		s.write(1)
		tf.must(0, "destroy", "-auto-approve")
		s.nothingLeft()
	}
}

// TestAccFailedCreationKeepsData: a tainted cluster that was completed by other means is never destroyed, and an adopted
// one is never tainted. Neither is protected.
func TestAccFailedCreationKeepsData(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	first, second, third := newWorkdir(s), newWorkdir(s), newWorkdir(s)
	first.configureSingleNode("acc", open+first.failing())
	first.must(1, "apply", "-auto-approve")
	second.configureSingleNode("acc", open)
	second.must(0, "apply", "-auto-approve")

	third.configureSingleNode("acc", open+third.failing())
	third.requireOutput(third.must(1, "apply", "-auto-approve"), "left out of the state")
	third.expectTainted(false)
	s.write(4)
	third.must(0, "destroy", "-auto-approve")

	first.configureSingleNode("acc", open)
	tainted, err := os.ReadFile(filepath.Join(first.dir, "terraform.tfstate"))
	first.ok(err)
	first.requireOutput(first.must(0, "destroy", "-auto-approve"), "The cluster is not destroyed")
	first.file("terraform.tfstate", string(tainted))
	first.requireOutput(first.must(0, "apply", "-auto-approve"), "is tainted", "The cluster is not destroyed")
	first.must(0, "plan", "-detailed-exitcode")
	s.read("a", 4)
	first.must(0, "destroy", "-auto-approve")
}

// TestAccFailedCreationOfFile checks that holdfast cluster destroy removes a protected cluster whose creation failed, unless
// an operator has opened the cluster since. The ownership record does not show such an opening, so only the server can
// report it.
func TestAccFailedCreationOfFile(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	tf.binary = os.Getenv("HOLDFAST_BINARY")
	tf.file("cluster.hcl", fmt.Sprintf("name = \"acc\"\nlocal = { directory = %q }\nnodes = { a = {} }%s\n", s.dir, tf.failing()))
	run := func(command string, succeeds bool, words string) {
		t.Helper()
		cmd, out := tf.command("cluster", command, "-auto-approve", "cluster.hcl")
		if err := <-tf.start(cmd); (err == nil) != succeeds {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		tf.requireOutput(out.String(), words)
	}
	run("apply", false, "The restore failed")
	run("destroy", true, "Destroyed the cluster")
	s.nothingLeft()

	run("apply", false, "The restore failed")
	tf.ok(s.client().CompleteSetup(t.Context(), nil))
	s.write(1)
	run("destroy", false, "The cluster is protected")
	s.read("a", 1)
	tf.ok(destroy(s.dir))
}

// TestAccBootstrapIsRestricted: in a new cluster with default deny, only a server's owner creates the first management token.
func TestAccBootstrapIsRestricted(t *testing.T) {
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	d := &disaster{workdir: newWorkdir(s)}
	const deny, warning = "\n" + `settings = { "acl.enabled" = "true", "acl.default_policy" = "deny"%s }`, "ACL bootstrap is open"
	d.configureSingleNode("acc", open+fmt.Sprintf(deny, ""))
	if out := d.must(0, "apply", "-auto-approve") + d.must(0, "plan", "-detailed-exitcode"); strings.Contains(out, warning) {
		t.Errorf("a new cluster warns:\n%s", out)
	}
	if _, err := d.as("").BootstrapACLs(t.Context(), ""); !errors.Is(err, api.ErrPermissionDenied) {
		t.Errorf("a bootstrap without a token: %v", err)
	}

	d.ok(os.Remove(filepath.Join(d.dir, "terraform.tfstate")))
	d.must(0, "import", "holdfast_cluster.c", "local:"+s.dir)
	d.must(0, "plan", "-detailed-exitcode")

	// An earlier release leaves the setting false.
	d.configureSingleNode("acc", open+fmt.Sprintf(deny, `, "acl.restrict_bootstrap" = "false"`))
	d.requireOutput(d.must(0, "apply", "-auto-approve"), warning, "set acl.restrict_bootstrap")
	d.configureSingleNode("acc", open+fmt.Sprintf(deny, `, "acl.restrict_bootstrap" = "true"`))
	d.must(0, "apply", "-auto-approve")

	d.binary = os.Getenv("HOLDFAST_BINARY")
	cmd, out := d.command("acl", "bootstrap", "-http-addr", s.status("a").Engine.HTTPAddress, "-agent-socket", filepath.Join(s.dir, "nodes", "a", "agent.sock"))
	if err := <-d.start(cmd); err != nil || !strings.Contains(out.String(), "global-management") {
		t.Errorf("a bootstrap on the server: %v\n%s", err, out)
	}
	d.ok(destroy(s.dir))
}
