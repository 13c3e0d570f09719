// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// uploading gives an image, a cluster and a pool the same steps, as Packer's users write them.
const uploading = `
variable "release" {}

resource "terraform_data" "build" {
  triggers_replace = var.release
  provisioner "local-exec" { command = "echo ${var.release} >built.txt" }
}

locals {
  steps = [
    { name = "unit", file = { source = "unit.conf", path = "/tmp/" } },
    { name = "install", shell = { scripts = ["install.sh"] } },
    { name = "tree", file = { source = "${path.module}/app", path = "/opt/" } },
  ]
}

resource "holdfast_image" "base" {
  project   = var.project
  name      = "${var.name}-base"
  zone      = var.zones["a"]
  network   = var.network
  os_login  = true
  user      = var.os_login_user
  kms_key   = var.kms_key
  provision = [
    { name = "tree", file = { source = "baked/", path = "/opt/baked" } },
    { name = "check", shell = { scripts = ["baked/check.sh"] } },
  ]
}

resource "holdfast_client_pool" "web" {
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  name       = "web"
  gce        = { for key in ["image", "ssh_via", "user", "os_login", "kms_key"] : key => holdfast_cluster.this.gce[key] }
  nodes      = { x = { zone = var.zones["a"] } }
  provision  = local.steps
}
`

const uploadingCluster = `
resource "holdfast_cluster" "this" {
  nodes     = { a = { zone = var.zones["a"], image = holdfast_image.base.image } }
  provision = concat(local.steps, [{ name = "built", generated_by = terraform_data.build.id, file = { source = "built.txt", path = "/opt/" } }])
}
`

// TestUploads follows local files through their life in an image, a cluster and a pool.
func TestUploads(t *testing.T) {
	tier.Need(t, tier.Long)
	emulatedOnly(t)
	c := newCloud(t, ofContainers)
	c.zones = map[string]string{"a": "us-east4-a", "x": "us-east4-a"}
	c.configure("zones", `{ a = "us-east4-a" }`)
	c.configure("release", "first")
	c.tf.Record = nil // it reads only the cluster's plan
	const content = "\xff\x00private-content"
	for _, dir := range []string{"app/bin", "baked"} {
		if err := os.MkdirAll(filepath.Join(c.tf.Path, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"uploads.tf": uploading, "uploads_override.tf": uploadingCluster, "app/bin/tool": content, "app/conf": "one\n",
		"unit.conf": "unit\n", "install.sh": "#!/bin/bash\n[[ -e /tmp/unit.conf ]] && mv /tmp/unit.conf /etc/\n", "baked/check.sh": "echo baked >/opt/baked/ran\n"} {
		c.tf.File(t, name, text)
	}
	holds := func(node, command, want string) {
		t.Helper()
		if got := c.output(t, node, "sudo "+command); got != want {
			t.Errorf("node %s: %s: got %q, want %q", node, command, got, want)
		}
	}
	sent := func(want int) {
		t.Helper()
		if progress := c.tf.Progress(); strings.Count(progress, ": upload ") != want || strings.Count(progress, ": upload 1 file,") != want {
			t.Errorf("want %d uploads of one file:\n%s", want, progress)
		}
	}

	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)
	for _, node := range []string{"a", "x"} {
		holds(node, "cat /opt/app/bin/tool /opt/app/conf /etc/unit.conf", content+"one\nunit\n")
	}
	holds("a", "cat /opt/built.txt /opt/baked/ran", "first\nbaked\n")
	holds("a", "find /var/lib -path '/var/lib/holdfast-image*' -o -path '*/provision/uploads/*'", "")
	if state := c.tf.Must(t, 0, "state", "pull"); strings.Contains(state, "private-content") || strings.Contains(state, "mv /tmp") {
		t.Error("the state has the content of a local file")
	}

	c.tf.File(t, "app/conf", "two\n")
	planned := terraform.Unwrap(c.tf.Must(t, 0, "plan", "-input=false", "-out=saved"))
	if hashes := regexp.MustCompile(`"tree" += "[0-9a-f]{64}" -> "[0-9a-f]{64}"`).FindAllString(planned, -1); len(hashes) != 2 {
		t.Errorf("the plan does not show the hash for the cluster and the pool:\n%s", planned)
	}
	c.tf.File(t, "app/conf", "three\n")
	if out := c.tf.Must(t, 1, "apply", "-input=false", "saved"); !strings.Contains(out, "provision_sha256") {
		t.Errorf("the apply of a plan for other files:\n%s", out)
	}
	holds("a", "cat /opt/app/conf", "one\n")
	c.tf.Apply(t)
	sent(2)
	holds("x", "cat /opt/app/conf", "three\n")

	c.output(t, "a", "sudo rm /opt/app/bin/tool")
	c.output(t, "x", "sudo truncate -s 1 /opt/app/conf")
	c.configure("release", "second")
	c.tf.Apply(t)
	sent(3)
	c.tf.RequireEmptyPlan(t)
	holds("a", "cat /opt/app/bin/tool /opt/built.txt", content+"second\n")
	holds("x", "cat /opt/app/conf", "three\n")

	c.tf.File(t, "baked/check.sh", "true\n")
	if out := c.plan(); !strings.Contains(out, "holdfast_image.base must be replaced") {
		t.Errorf("the plan for another script:\n%s", out)
	}
	for _, name := range []string{"app", "baked", "install.sh"} {
		if err := os.RemoveAll(filepath.Join(c.tf.Path, name)); err != nil {
			t.Fatal(err)
		}
	}
	if out := terraform.Unwrap(c.tf.Must(t, 0, "plan", "-input=false")); !strings.Contains(out, "No changes") || !strings.Contains(out, "The plan assumes the files of the last apply") {
		t.Errorf("the plan without the files:\n%s", out)
	}
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
}
