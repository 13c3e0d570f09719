// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// over configures nodes without zones, and a cluster-wide list of zones to spread them over.
func (c *cloud) over(zones, nodes string) {
	c.t.Helper()
	list := `["` + strings.Join(strings.Fields(zones), `", "`) + `"]`
	c.tf.File(c.t, "zones_override.tf", fmt.Sprintf(`
resource "holdfast_cluster" "this" {
  gce = {
    project            = var.project
    zones              = %s
    network            = var.network
    machine_type       = var.machine_type
    image              = var.image
    labels             = var.labels
    external_addresses = var.external_addresses
    ssh_ranges         = var.ssh_ranges
    os_login           = var.os_login_user != null ? true : null
    user               = var.os_login_user
    kms_key            = var.kms_key
  }
  nodes = { for node in split(" ", %q) : node => {} }
}
`, list, nodes))
}

// TestZones checks that a plan shows the zones of nodes that have none configured, and that the apply creates them
// there. Existing nodes stay in place when the list of zones changes.
func TestZones(t *testing.T) {
	tier.Need(t, tier.Long)
	c := newCloud(t, ofContainers) // not parallel: other tests would use the same addresses in one of its regions
	said := func(plan string, words ...string) {
		t.Helper()
		for _, w := range words {
			if !strings.Contains(terraform.Unwrap(plan), w) {
				t.Errorf("the plan does not contain %q:\n%s", w, plan)
			}
		}
	}
	const oneZone = "The loss of one zone stops the cluster"
	c.over("us-east4-a us-west2-b", "a b c")
	said(c.plan(), "node b: create in us-west2-b", "node c: create in us-east4-a", oneZone, "us-east4-a has 2 of 3 voters (a, c)")

	c.over("us-east4-a us-west2-b us-east9-a", "a b")
	code, out := c.tf.Run(t, "plan", "-input=false")
	if said(out, "zone us-east9-a", "gcloud compute zones list"); code != 1 {
		t.Errorf("plan with an unknown zone: exit code %d, want 1", code)
	}

	c.over("us-east4-a us-west2-b us-central1-a", "a b c")
	if out := c.plan(); strings.Contains(out, oneZone) {
		t.Errorf("three voters are not spread:\n%s", out)
	}
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)
	c.zones = map[string]string{"a": "us-east4-a", "b": "us-west2-b", "c": "us-central1-a"}
	for name := range c.zones {
		c.instance(name) // fails if it is in another zone
	}

	c.over("us-central1-a us-west2-b us-east4-a", "a b c d e")
	out = c.plan()
	if said(out, "node d: create in us-central1-a", "node e: create in us-west2-b"); strings.Contains(out, oneZone) {
		t.Errorf("five voters are not spread:\n%s", out)
	}

	c.over("us-east4-a us-west2-b us-central1-a", "a b c")
	c.tf.Must(t, 0, "state", "rm", "holdfast_cluster.this")
	c.tf.Must(t, 0, "import", "-input=false", "holdfast_cluster.this", c.project+"/"+c.name)
	if out := c.plan(); strings.Contains(out, "gce: ") || strings.Contains(out, oneZone) { // every node has a zone in the state
		t.Errorf("omitting the zones changes machines:\n%s", out)
	}
	c.tf.Apply(t)
	c.tf.RequireEmptyPlan(t)
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.left(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
