// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root && programs

package gce

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// onExistingMachines is a cluster with a key. The arguments are the directory for known_hosts, the key file, the nodes, more
// attributes, and the key's value.
const onExistingMachines = `
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
provider "holdfast" {
  ssh = { known_hosts_file = "%s/known_hosts", record_host_keys = true, private_key_file = %q, boot_timeout = "20s" }
}
resource "holdfast_cluster" "this" {
  name      = "orders"
  ssh       = { user = "ops" }
  nodes     = { %s }
  stores    = [{ disk = { match = { by_id = "google-data" } } }]
  side_disk = { match = { by_id = "google-side" } }
  %s
}
resource "holdfast_kv" "k" {
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  key        = "k"
  value      = %q
}
`

// newExisting starts a machine for each letter of nodes. It returns a function that configures a cluster on some of them.
func newExisting(t *testing.T, nodes string) (_ *foreign, configure func(nodes, attributes, value string)) {
	t.Helper()
	f := newForeign(t)
	address := func(node string) string { return fmt.Sprintf("10.128.0.%d", node[0]) }
	for node := range strings.SplitSeq(nodes, "") {
		if f.zones[node] == "" {
			f.zones[node] = f.zones["a"]
			f.newDisk(t, node, "data", 10)
			f.newDisk(t, node, "side", 25)
		}
		must(t, f.create(t.Context(), node, address(node)))
	}
	for node := range f.zones {
		wait.Within(t, 2*time.Minute, "the machine accepts a login", func() bool {
			shell := f.newShell(node)
			defer shell.Drop()
			_, err := shell.Run(t.Context(), "sudo -n true")
			return err == nil
		})
	}
	return f, func(nodes, attributes, value string) {
		var all []string
		for node := range strings.SplitSeq(nodes, "") {
			all = append(all, fmt.Sprintf("%s = { address = %q }", node, address(node)))
		}
		f.tf.File(t, "main.tf", fmt.Sprintf(onExistingMachines, f.tf.Path, f.keyFile, strings.Join(all, ", "), attributes, value))
	}
}

// TestDeadServer changes a key and adds a server while another is dead. It then replaces the dead one and a live one in an apply
// that also needs the health gate.
func TestDeadServer(t *testing.T) {
	f, configure := newExisting(t, "abcde")
	configure("abc", "", "first")
	f.tf.Apply(t)
	f.done(f.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: f.project, Zone: f.zones["c"], Instance: f.name + "-c"}))
	delete(f.zones, "c")

	const unprotected = "deletion_protection = false\n"
	configure("abcd", unprotected, "second")
	if out := f.tf.Must(t, 0, "apply", "-auto-approve", "-input=false"); !strings.Contains(out, "Unavailable nodes were skipped") {
		t.Errorf("the apply does not warn:\n%s", out)
	}

	const edit = unprotected + `log = { level = "debug" }` + "\n"
	configure("abcd", edit, "second")
	f.tf.RequireApplyError(t, "has not reached every node", "node c: spec: log.level")
	if out := terraform.Unwrap(f.plan()); !strings.Contains(out, "node c: spec: log.level") {
		t.Errorf("the next plan has forgotten the change:\n%s", out)
	}

	configure("ade", edit+`provision = [{ name = "mark", shell = { inline = ["touch /root/ran"] } }]`, "second")
	f.tf.Apply(t)
	f.tf.RequireEmptyPlan(t)
	if got := f.output(t, "e", "holdfast kv get k"); strings.TrimSpace(got) != "second" {
		t.Errorf("the key is %q", got)
	}
}

// TestFaultyStep applies a step that cuts its server off, applies it again, and then corrects it.
func TestFaultyStep(t *testing.T) {
	f, configure := newExisting(t, "abc")
	configure("abc", "", "first")
	f.tf.Apply(t)
	const step = `provision = [{ name = "harden", shell = { inline = ["touch /root/ran", "for i in 97 98 99; do %s; done", %q] } }]`
	reached := func() []string {
		return slices.DeleteFunc(f.all(), func(node string) bool { return !strings.Contains(f.output(t, node, "sudo ls /root"), "ran") })
	}
	configure("abc", fmt.Sprintf(step, "ip route replace prohibit 10.128.0.$i", "false"), "first")
	for range 2 {
		f.tf.RequireApplyError(t, "step harden failed")
		if got := reached(); len(got) != 1 {
			t.Fatalf("the step ran on %v", got)
		}
	}
	configure("abc", fmt.Sprintf(step, "ip route del prohibit 10.128.0.$i || true", "true"), "second")
	f.tf.Apply(t)
	f.tf.RequireEmptyPlan(t)
	if got := reached(); len(got) != 3 {
		t.Errorf("the corrected step ran on %v", got)
	}
}
