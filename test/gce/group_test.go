// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// groupCaller uses examples/modules/gce-clients. The image's gcloud stands in for Secret Manager, and reads /run/secret.
const groupCaller = `
variable "token" { ephemeral = true }
variable "token_version" {}

resource "holdfast_image" "web" {
  project = var.project
  name    = "${var.name}-web"
  zone    = var.zones["a"]
  network = var.network

  external_address = var.external_addresses
  os_login         = var.os_login_user != null
  user             = var.os_login_user
  kms_key          = var.kms_key

  provision = [{ name = "gcloud", file = { path = "/usr/local/bin/gcloud", mode = "0755", content = "#!/bin/sh\ntouch /run/asked\nexec cat /run/secret\n" } }]
}

resource "holdfast_acl_token" "admin" {
  location             = holdfast_cluster.this.location
  cluster_id           = holdfast_cluster.this.id
  policies             = ["global-management"]
  secret_id_wo         = "` + adminSecret + `"
  secret_id_wo_version = 1
}

module "web" {
  source = "./clients"

  cluster = {
    location       = holdfast_cluster.this.location
    cluster_id     = holdfast_cluster.this.id
    ca_certificate = holdfast_cluster.this.ca_certificate
    endpoints      = holdfast_cluster.this.endpoints
  }
  cluster_name  = var.name
  project       = var.project
  name          = var.name
  zones         = [var.zones["a"]]
  subnetwork    = "default"
  image         = holdfast_image.web.image
  token         = var.token
  token_version = var.token_version
  config        = { ports = { server = 8310 }, node_meta = { note = "it's $HOME" } }
}

output "machine" { value = { image = holdfast_image.web.image, script = module.web.script } }
`

const groupKey = "QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI="

const groupCluster = `
resource "holdfast_cluster" "this" {
  datacenter   = "east"
  auto_encrypt = { allow_tls = true }
  settings     = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  tls          = { ca_rotation = %q }
  ports        = { server = 8310 }

  gossip_key         = "` + groupKey + `"
  gossip_key_version = "1"
}
`

// TestClientGroup boots a machine with the startup script of the module for client nodes, as its instance group would, and replaces its
// token. `make test-long SUITE=terraform-modules` covers the resources of Google's provider.
func TestClientGroup(t *testing.T) {
	tier.Need(t, tier.Long)
	emulatedOnly(t)
	const nextSecret = "0d1f6a3e-52b7-4c80-9a41-7e3c5b8d2f03"
	c := newCloud(t, ofContainers.lenient())
	c.zones = map[string]string{"a": c.zones["a"]}
	c.configure("zones", fmt.Sprintf(`{ a = %q }`, c.zones["a"]))
	c.copyGroupModule(t)
	c.tf.File(t, "group.tf", groupCaller)
	c.tf.Must(t, 0, "get")
	apply := func(token string, version int) {
		c.tf.File(t, "group_override.tf", fmt.Sprintf(groupCluster, fmt.Sprint(version)))
		c.tf.JSON(t, "group.auto.tfvars.json", map[string]any{"token": token, "token_version": version})
		c.tf.Apply(t)
	}
	apply(enrollSecret, 1)
	var machine struct{ Image, Script string }
	must(t, json.Unmarshal([]byte(c.tf.Must(t, 0, "output", "-json", "machine")), &machine))
	c.bootMachine("x1y2", machine.Image, machine.Script)

	node, why := c.admin(t, "x1y2"), ""
	succeeds := func(what, command string) {
		t.Helper()
		wait.Within(t, 3*time.Minute, what, func() bool {
			out, err := node.shell.Run(t.Context(), command+" || { sudo journalctl --no-pager -n 20 -u holdfast-client; false; }")
			why = fmt.Sprint(err, out)
			return err == nil
		}, &why)
	}
	succeeds("the script is refused the secret", "test -e /run/asked")
	c.output(t, "x1y2", "echo "+enrollSecret+" "+groupKey+" | sudo tee /run/secret")
	succeeds("the node joins", "HOLDFAST_HTTP_TOKEN="+adminSecret+" holdfast catalog nodes -detailed | grep -F 's $HOME'")
	if got := c.output(t, "x1y2", "sudo stat -c '%U %a' /etc/holdfast-client/token"); got != "holdfast 600\n" {
		t.Errorf("the token's file: %s", got)
	}
	c.tf.RequireEmptyPlan(t)

	apply(nextSecret, 2)
	c.output(t, "x1y2", "echo "+nextSecret+" "+groupKey+" | sudo tee /run/secret && systemctl is-active holdfast-client-token.timer && sudo systemctl start holdfast-client-token")
	if got := c.output(t, "x1y2", "sudo cat /etc/holdfast-client/token"); strings.TrimSpace(got) != nextSecret {
		t.Errorf("the token is %s", got)
	}
	ca := c.output(t, "a", "sudo cat /var/lib/holdfast/pki/ca.crt")
	wait.Within(t, 3*time.Minute, "the node follows the CA rotation", func() bool {
		return c.output(t, "x1y2", "sudo cat /var/lib/holdfast-client/tls/ca.crt") == ca
	})
}

// copyGroupModule copies the module without the resources of Google's provider, and makes it output its startup script.
func (c *cloud) copyGroupModule(t *testing.T) {
	t.Helper()
	must(t, os.CopyFS(filepath.Join(c.tf.Path, "clients"), os.DirFS(filepath.Join("..", "..", "examples", "modules", "gce-clients"))))
	for _, name := range []string{"clients/main.tf", "clients/token.tf"} {
		text, err := os.ReadFile(filepath.Join(c.tf.Path, name))
		must(t, err)
		c.tf.File(t, name, string(googleBlock.ReplaceAll(text, nil)))
	}
	c.tf.File(t, "clients/outputs.tf", `output "script" { value = local.startup_script }`)
	c.tf.File(t, "clients/versions.tf", "terraform {\nrequired_providers {\nholdfast = { source = \"holdfastdb/holdfast\" }\n}\n}\n")
}
