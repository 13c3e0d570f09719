// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestHostKeysAndSpellings follows one machine through the changes that must not affect it, regenerated host keys, and its
// replacement.
func TestHostKeysAndSpellings(t *testing.T) {
	tier.Need(t, tier.Long)
	c := newCloud(t, ofContainers)
	c.zones = map[string]string{"a": c.zones["a"]}
	c.configure("zones", fmt.Sprintf(`{ a = %q }`, c.zones["a"]))
	c.tf.File(t, "bastion_hosts", "")
	c.tf.File(t, "bastion_override.tf", `provider "holdfast" {
  ssh = { private_key_file = var.private_key_file, known_hosts_file = "bastion_hosts" }
}`)
	c.configure("image", "debian-cloud/debian-12")
	c.tf.Apply(t)

	const link = "https://www.googleapis.com/compute/v1/projects/"
	c.configure("image", link+"debian-cloud/global/images/family/debian-12")
	c.configure("network", link+c.project+"/global/networks/default")
	c.tf.RequireEmptyPlan(t)

	hostKeys := func(value string) {
		c.tf.File(t, "keys_override.tf", fmt.Sprintf("resource \"holdfast_cluster\" \"this\" {\n  nodes = { a = { zone = %q, host_keys = %s } }\n}\n", c.zones["a"], value))
	}
	key := c.output(t, "a", "sudo sh -ec 'rm /etc/ssh/ssh_host_*; ssh-keygen -A >/dev/null; systemctl restart ssh; cat /etc/ssh/ssh_host_ed25519_key.pub'")
	c.tf.RequireApplyError(t, "different host key", "host_keys")
	hostKeys(fmt.Sprintf("[%q]", strings.TrimSpace(key)))
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)

	c.configure("machine_type", "c3-standard-4") // another series needs a new machine
	c.tf.RequireApplyError(t, "a new machine generates its own keys")
	hostKeys("null")
	before := c.instance("a").GetId()
	c.tf.Apply(t)
	if c.instance("a").GetId() == before {
		t.Error("the machine was not replaced")
	}
	c.tf.RequireEmptyPlan(t)
}
