// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/iterator"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// secret is passed to a provisioning step.
const secret = "correct-horse-battery-staple"

// baked defines the image for the cluster's machines.
const baked = `
variable "content" {}
variable "team" {}

resource "holdfast_image" "base" {
  project = var.project
  name    = "${var.name}-base"
  family  = "${var.name}-base"
  labels  = merge(var.labels, { team = var.team })
  zone    = var.zones["a"]
  network = var.network

  external_address = var.external_addresses
  os_login         = var.os_login_user != null
  user             = var.os_login_user
  kms_key          = var.kms_key

  provision = [
    { name = "content", file = { path = "/etc/baked", content = var.content } },
    { name = "token", shell = { inline = ["printf %s \"$TOKEN\" | wc -c >/etc/token-length; echo $TOKEN"], secret_env = { TOKEN = "token" } } },
  ]
  provision_secrets = { token = "` + secret + `" }
}
`

// ofImage makes the cluster's machines boot from that image.
const ofImage = `
resource "holdfast_cluster" "this" {
  nodes = { for node, zone in var.zones : node => { zone = zone, image = holdfast_image.base.image } }
}
`

// TestImage checks that one apply builds an image and creates a cluster from it. A new image replaces the machines but
// keeps their disks and the CA. The build machine is deleted, and a step's secret is not written to any of Terraform's
// files.
func TestImage(t *testing.T) {
	t.Parallel() // with TestLocalSSD, which uses other regions and therefore other addresses
	c := newCloud(t, ofContainers)
	c.bakedNode(t)
	if out := c.plan(); !regexp.MustCompile(`image_name += "` + c.name + `-base-[0-9a-f]{10}"`).MatchString(out) {
		t.Errorf("the plan does not name the image:\n%s", out)
	}
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)
	first := c.checkBootImage(t, "first")
	disks, machine := c.ids(), c.instance("a").GetId()
	if seen := c.output(t, "a", "cat /etc/token-length; stat -c %s /etc/machine-id; ls /run/holdfast-image 2>&1 | wc -l; sudo systemctl is-active holdfast-engine"); seen != fmt.Sprintf("%d\n33\n1\nactive\n", len(secret)) {
		t.Errorf("the machine: %q", seen)
	}

	t.Run("label", func(t *testing.T) {
		tier.Need(t, tier.Long)
		c.configure("team", "search")
		if out := c.plan(); !strings.Contains(out, "0 to add, 1 to change, 0 to destroy") {
			t.Errorf("the plan for a label:\n%s", out)
		}
		c.tf.Apply(t)
		c.tf.RequireEmptyPlan(t)
		if again := c.checkBootImage(t, "first"); again != first {
			t.Errorf("the image is %s, and was %s", again, first)
		}
	})

	const readCA = "sudo cat /var/lib/holdfast/pki/ca.crt"
	ca := c.output(t, "a", readCA)
	c.configure("content", "second")
	planned := c.plan()
	for _, want := range []string{"must be replaced", "# forces replacement", "nodes.a.image: may stop or replace its machine"} {
		if !strings.Contains(planned, want) {
			t.Errorf("the plan for another content lacks %q:\n%s", want, planned)
		}
	}
	c.tf.Apply(t)
	c.tf.AwaitEmptyPlan(t)
	if second := c.checkBootImage(t, "second"); second == first || c.instance("a").GetId() == machine {
		t.Errorf("image %s, and was %s; machine %d, and was %d", second, first, c.instance("a").GetId(), machine)
	}
	if now := c.ids(); fmt.Sprint(now) != fmt.Sprint(disks) {
		t.Errorf("disks are %v, and were %v", now, disks)
	}

	if now := c.output(t, "a", readCA); now != ca {
		t.Errorf("the CA did not outlive the only machine: it is\n%s\nand was\n%s", now, ca)
	}

	t.Run("import", func(t *testing.T) {
		tier.Need(t, tier.Long)
		c.tf.Must(t, 0, "state", "rm", "holdfast_image.base")
		c.tf.Must(t, 0, "import", "-input=false", "holdfast_image.base", c.project+"/"+c.checkBootImage(t, "second"))
		if out := c.plan(); !strings.Contains(out, "0 to add, 1 to change, 0 to destroy") {
			t.Errorf("the plan after an import:\n%s", out)
		}
		c.tf.Apply(t)
		c.tf.RequireEmptyPlan(t)
	})
	c.checkNoSecret(t, secret)
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := append(c.left(), c.baked()...); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// bakedNode configures a one-node cluster with a built image and the key "kept".
func (c *cloud) bakedNode(t *testing.T) {
	c.zones = map[string]string{"a": c.zones["a"]}
	c.configure("zones", fmt.Sprintf(`{ a = %q }`, c.zones["a"]))
	c.configure("content", "first")
	c.configure("team", "orders")
	c.tf.File(t, "image.tf", baked)
	c.tf.File(t, "image_override.tf", ofImage)
	c.tf.File(t, "kept.tf", kept)
}

// output runs a command on a node's machine and returns its output.
func (c *cloud) output(t testing.TB, node, command string) string {
	t.Helper()
	shell := c.newShell(node)
	defer shell.Drop()
	out, err := shell.Run(t.Context(), command)
	if err != nil {
		t.Errorf("%s: %v: %s", command, err, out)
	}
	return out
}

// checkBootImage checks that exactly one image exists, that node a booted from it, and that it has the given content. It
// returns the image's name.
func (c *cloud) checkBootImage(t *testing.T, content string) string {
	t.Helper()
	all := c.baked()
	if len(all) != 1 {
		t.Fatalf("images and build machines: got %v, want one image", all)
	}
	image := strings.TrimPrefix(all[0], "image ")
	if got := c.output(t, "a", "cat /etc/baked"); got != content {
		t.Errorf("/etc/baked has %q", got)
	}
	disk, err := c.disks.Get(t.Context(), &computepb.GetDiskRequest{Project: c.project, Zone: c.zones["a"], Disk: c.name + "-a"})
	if err != nil || !strings.HasSuffix(disk.GetSourceImage(), "/"+image) {
		t.Errorf("the boot disk's image is %s, want %s: %v", disk.GetSourceImage(), image, err)
	}
	return image
}

// baked returns the test's images and build machines.
func (c *cloud) baked() (all []string) {
	c.t.Helper()
	label := new("labels.holdfast-image=" + c.name + "-base")
	for it := c.images.List(c.t.Context(), &computepb.ListImagesRequest{Project: c.project, Filter: label}); ; {
		i, err := it.Next()
		if errors.Is(err, iterator.Done) {
			break
		}
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, "image "+i.GetName())
	}
	for it := c.instances.List(c.t.Context(), &computepb.ListInstancesRequest{Project: c.project, Zone: c.zones["a"], Filter: label}); ; {
		i, err := it.Next()
		if errors.Is(err, iterator.Done) {
			return all
		}
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, "machine "+i.GetName())
	}
}

// checkNoSecret checks that the secret is in no file that Terraform or the provider wrote. It skips the configuration file
// that defines the secret.
func (c *cloud) checkNoSecret(t *testing.T, secret string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(c.tf.Path, "*"))
	if err != nil {
		t.Fatal(err)
	}
	state := false
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil || filepath.Base(file) == "image.tf" {
			continue // a directory, or that file
		}
		state = state || strings.HasSuffix(file, ".tfstate")
		if strings.Contains(string(b), secret) {
			t.Errorf("%s has the secret", file)
		}
	}
	if !state {
		t.Errorf("no state among %v", files)
	}
}
