// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// patched returns the guide's example for a day. In place of apt-get, it marks the boot during which it ran.
func patched(t *testing.T, day string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/guides/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(guide), "## Patch the operating system")
	_, block, _ = strings.Cut(block, "```terraform")
	block, _, _ = strings.Cut(block, "```")
	offline := strings.NewReplacer("2027-01-12", day, "apt-get", "touch /run/patched-$PATCH_DAY /var/patched-$PATCH_DAY && true")
	return `resource "holdfast_cluster" "this" {` + offline.Replace(block) + "}\n"
}

// applyBooting applies the configuration. Exactly the given nodes must boot, and the plan must show step once for each.
func (c *cloud) applyBooting(t *testing.T, step string, nodes ...string) {
	t.Helper()
	const bootID = "cat /proc/sys/kernel/random/boot_id"
	before := map[string]string{}
	for node := range c.zones {
		before[node] = c.output(t, node, bootID)
	}
	plan := terraform.Unwrap(c.plan())
	c.tf.Apply(t)
	for node := range c.zones {
		booted := c.output(t, node, bootID) != before[node]
		listed := strings.Contains(plan, "node "+node+": "+step)
		if want := slices.Contains(nodes, node); booted != want || listed != want {
			t.Errorf("node %s: booted is %t and listed is %t, want %t:\n%s", node, booted, listed, want, plan)
		}
	}
	c.tf.RequireEmptyPlan(t)
}

// patch installs an update and reboots all nodes in one apply.
func (c *cloud) patch(t *testing.T, step string) {
	t.Helper()
	c.tf.File(t, "patched_override.tf", patched(t, "2"))
	c.applyBooting(t, step, slices.Collect(maps.Keys(c.zones))...)
	for node := range c.zones {
		c.output(t, node, "test -e /var/patched-2 && ! test -e /run/patched-2") // the reboot came second
	}
}

func emulatedOnly(t *testing.T) {
	t.Helper()
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs the emulator's addresses")
	}
}

func TestRebootOverSSH(t *testing.T) {
	emulatedOnly(t)
	c := newCloud(t, ofContainers)
	c.zones = map[string]string{"a": "us-east4-a", "web": "us-east4-a"}
	config := fmt.Sprintf(overSSH, c.blankMachine(t, "a"), c.blankMachine(t, "web"), "null")
	config = strings.Replace(config, "deletion_protection = true", "", 1)
	c.tf.File(t, "ssh_override.tf", config)
	c.tf.File(t, "kept.tf", kept)
	c.tf.File(t, "patched_override.tf", patched(t, "1"))
	const step = "reboot its machine"
	c.applyBooting(t, step)
	c.patch(t, step)

	c.output(t, "web", "sudo rm /var/lib/holdfast/rebooted") // as if the apply had skipped it
	c.applyBooting(t, step, "web")

	c.tf.File(t, "patched_override.tf", "")
	c.tf.File(t, "ssh_override.tf", strings.Replace(config, "server = false", `server = false, reboot_trigger = "1"`, 1))
	c.applyBooting(t, step, "web")
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	c.output(t, "a", "! test -e /var/lib/holdfast")
}

// byAccount takes the service account and the recreate_trigger of node b.
const byAccount = `
resource "holdfast_cluster" "this" {
  gce = {
    project                     = var.project
    network                     = "default"
    machine_type                = "n2-standard-4"
    os_login                    = true
    kms_key                     = var.kms_key
    ssh_ranges                  = ["10.255.255.254/32"]
    firewall_by_service_account = true
    service_account             = %q
    metadata                    = { enable-osconfig = "FALSE" }
    resource_manager_tags       = { "tagKeys/1" = "tagValues/2" }
  }
  nodes = { for name, zone in var.zones : name => { zone = zone, recreate_trigger = name == "b" ? %q : null } }
}
`

// TestMachineRollouts changes the service account, reboots all machines and recreates one, while the firewall rules also
// apply to Terraform.
func TestMachineRollouts(t *testing.T) {
	emulatedOnly(t)
	k := ofContainers
	k.filtersHost = true
	c := newCloud(t, k)
	c.tf.File(t, "account_override.tf", fmt.Sprintf(byAccount, "default", "1"))
	c.tf.File(t, "kept.tf", kept)
	c.tf.Apply(t)
	disks := c.ids()

	address := c.instance("a").GetNetworkInterfaces()[0].GetNetworkIP()
	c.output(t, "b", fmt.Sprintf("bash -c '</dev/tcp/%s/8501' && ! timeout 1 bash -c '</dev/tcp/%[1]s/22'", address))
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(t.Context(), "tcp", net.JoinHostPort(address, "8501"))
	if err == nil {
		_ = conn.Close()
		t.Fatal("the firewall rules are not enforced")
	}

	c.tf.File(t, "account_override.tf", fmt.Sprintf(byAccount, account, "1"))
	c.applyBooting(t, "gce: stop machine", "a", "b", "c")
	started := c.instance("a").GetLastStartTimestamp()
	c.patch(t, "gce: reboot machine")
	if c.instance("a").GetLastStartTimestamp() != started {
		t.Error("a machine that responds was stopped for a reboot")
	}
	c.tf.File(t, "account_override.tf", fmt.Sprintf(byAccount, account, "2"))
	c.applyBooting(t, "gce: delete machine", "b")
	if !maps.Equal(disks, c.ids()) {
		t.Error("a data or side disk was replaced")
	}
}
