// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// configureSingleNode writes the configuration of a one-node cluster in the site's directory, with the given name and extra attributes.
func (tf *workdir) configureSingleNode(name, more string) {
	tf.t.Helper()
	tf.file("main.tf", fmt.Sprintf(`
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
resource "holdfast_cluster" "c" {
  name  = %q
  local = { directory = %q }
  nodes = { a = {} }
  %s
}
`, name, tf.site.dir, more))
}

// requireOutput fails the test unless out contains all the phrases, ignoring Terraform's line breaks.
func (tf *workdir) requireOutput(out string, words ...string) {
	tf.t.Helper()
	line := strings.Join(strings.Fields(out), " ")
	for _, w := range words {
		if !strings.Contains(line, w) {
			tf.t.Errorf("the output lacks %q:\n%s", w, out)
		}
	}
}

const (
	open    = "deletion_protection = false"
	guarded = "deletion_protection = true"
)

// TestAccTwoStates checks that a cluster owned by one state is protected from other states. A second state adopts it
// only after a plan that announces the adoption, and the first state can then no longer destroy it.
func TestAccTwoStates(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	first, second := newWorkdir(s), newWorkdir(s)
	first.configureSingleNode("acc", guarded)
	first.must(0, "apply", "-auto-approve")
	s.write(16)

	second.configureSingleNode("acc", open)
	second.requireOutput(second.must(1, "plan"), "A protected cluster already exists at this location", "set deletion_protection = true")
	second.configureSingleNode("other", open)
	second.requireOutput(second.must(1, "plan"), "The location belongs to another cluster")

	second.configureSingleNode("acc", guarded)
	second.requireOutput(second.must(0, "plan"), "This change adopts an existing cluster", `the cluster "acc"`)
	second.must(0, "apply", "-auto-approve")
	second.must(0, "plan", "-detailed-exitcode")
	second.must(1, "destroy", "-auto-approve")

	first.requireOutput(first.must(0, "plan", "-detailed-exitcode"), "The cluster was adopted by another state")
	first.configureSingleNode("acc", open)
	first.must(0, "apply", "-auto-approve")
	second.must(0, "plan", "-detailed-exitcode") // the first state did not lift the protection
	first.requireOutput(first.must(1, "destroy", "-auto-approve"), "The cluster is not destroyed")
	first.must(0, "destroy", "-auto-approve") // the first state no longer has the cluster
	s.read("a", 16)

	second.configureSingleNode("acc", open)
	second.must(0, "apply", "-auto-approve")
	second.must(0, "destroy", "-auto-approve")
}

// TestAccReplaced checks that a replacement with create_before_destroy, which finds the old cluster at its location, is
// refused and destroys nothing. Later plans still apply. A replacement that destroys first creates a new cluster.
func TestAccReplaced(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	id := func() string {
		t.Helper()
		_, id, _, err := s.Adopt(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	tf.configureSingleNode("acc", open+"\nlifecycle { create_before_destroy = true }")
	tf.must(0, "apply", "-auto-approve")
	s.write(16)
	old := id()
	tf.requireOutput(tf.must(1, "apply", "-auto-approve", "-replace=holdfast_cluster.c"), "The cluster is not destroyed", "Remove create_before_destroy")
	s.read("a", 16)
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
	s.read("a", 16)
	if id() != old {
		t.Errorf("the cluster was %s, and is %s", old, id())
	}

	tf.configureSingleNode("acc", guarded)
	tf.must(0, "apply", "-auto-approve")
	tf.requireOutput(tf.must(1, "plan", "-replace=holdfast_cluster.c"), "The cluster is protected")
	tf.configureSingleNode("acc", open)
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "apply", "-auto-approve", "-replace=holdfast_cluster.c")
	tf.must(0, "plan", "-detailed-exitcode")
	if id() == old {
		t.Error("the cluster was not replaced")
	}
	tf.must(0, "destroy", "-auto-approve")
}

// TestAccOnePlace configures two clusters in one directory. One is created, and the other fails and leaves nothing in
// the state.
func TestAccOnePlace(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	tf.configureSingleNode("acc", open)
	tf.file("other.tf", fmt.Sprintf(`
resource "holdfast_cluster" "other" {
  name  = "other"
  local = { directory = %q }
  nodes = { a = {} }
  %s
}
`, s.dir, open))
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "Two clusters at one location")
	state, err := os.ReadFile(filepath.Join(tf.dir, "terraform.tfstate"))
	if err != nil || strings.Count(string(state), `"type": "holdfast_cluster"`) != 1 {
		t.Errorf("%v, the state has\n%s", err, state)
	}
	// Skip the refresh, because Terraform would otherwise first plan the creation of the refused cluster.
	tf.must(0, "destroy", "-refresh=false", "-auto-approve")
}
