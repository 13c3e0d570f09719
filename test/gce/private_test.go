// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// relayArgument makes the test binary a proxy command.
const relayArgument = "relay-for-test"

func relay(address string) int {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	go func() {
		_, _ = io.Copy(conn, os.Stdin) // either side may close first
		_ = conn.Close()
	}()
	_, _ = io.Copy(os.Stdout, conn)
	return 0
}

// proxy sets the provider's proxy command.
func (c *cloud) proxy(argv ...string) {
	c.t.Helper()
	list, err := json.Marshal(argv)
	if err != nil {
		c.t.Fatal(err)
	}
	c.tf.File(c.t, "proxy_override.tf", fmt.Sprintf("provider \"holdfast\" {\n  ssh = { private_key_file = var.private_key_file, proxy_command = %s }\n}\n", list))
}

const inSharedVPC = `
resource "holdfast_cluster" "this" {
  nodes  = { a = { zone = var.zones["a"], subnetwork = "default" } }
  backup = var.backup
}
`

// TestPrivateProject manages a cluster in a Shared VPC through a proxy command. A missing permission and a failing command
// change nothing.
func TestPrivateProject(t *testing.T) {
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs an emulated host project")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const host = "acme-host"
	c := newCloud(t, kind{config: emulator.Config{Host: host}, open: ofContainers.open})
	c.zones = map[string]string{"a": c.zones["a"]}
	c.configure("network", "projects/"+host+"/global/networks/default")
	c.tf.File(t, "backup.tf", `variable "backup" { default = null }`)
	c.tf.File(t, "shared_override.tf", inSharedVPC)
	c.proxy(self, relayArgument, "{host}:{port}")
	refused := func(words ...string) {
		t.Helper()
		before := c.mutations()
		c.tf.RequireApplyError(t, words...)
		if n := c.mutations() - before; n > 0 {
			t.Errorf("%d calls changed something", n)
		}
	}

	c.configure("backup", `{ destination = "gs://backups/orders" }`)
	if out := terraform.Unwrap(c.plan()); !strings.Contains(out, "Backups cannot reach the bucket") || !strings.Contains(out, "--project "+host) {
		t.Errorf("the plan does not mention Private Google Access:\n%s", out)
	}
	c.tf.File(t, "backup.auto.tfvars", "")

	c.server.Deny(host, "compute.firewalls.create")
	refused("compute.firewalls.create on projects/"+host, "gce.manage_firewall = false")
	c.server.Deny(host)
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)

	c.label("orders")
	c.proxy("sh", "-c", `echo "4033: not authorized for $0" >&2; exit 1`, "{zone}/{instance}")
	refused("the proxy command failed", "not authorized for "+c.zones["a"]+"/"+c.name+"-a", "35.235.240.0/20")

	c.proxy(self, relayArgument, "{host}:{port}")
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.left(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
