// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// account is the machines' service account. It has just been created, so it appears late.
const account = "node@holdfast-test.iam.gserviceaccount.com"

// withAccount gives the machines a service account. It replaces the example's gce as a whole.
const withAccount = `
resource "holdfast_cluster" "this" {
  gce = {
    project            = var.project
    network            = var.network
    machine_type       = var.machine_type
    image              = var.image
    labels             = var.labels
    external_addresses = var.external_addresses
    os_login           = var.os_login_user != null ? true : null
    user               = var.os_login_user
    kms_key            = var.kms_key
    service_account    = "` + account + `"
  }
}
`

const appToken = "5f0c7d0e-3b1a-4c55-9e0b-7a1d2c3e4f50"

// app is a policy and a token that may write keys.
const app = `
resource "holdfast_acl_policy" "app" {
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  name       = "app"
  rules      = "key_prefix \"\" { policy = \"write\" }"
}

resource "holdfast_acl_token" "app" {
  location             = holdfast_cluster.this.location
  cluster_id           = holdfast_cluster.this.id
  description          = "the app"
  policies             = [holdfast_acl_policy.app.id]
  secret_id_wo         = "` + appToken + `"
  secret_id_wo_version = 1
}
`

// production is a protected cluster with ACLs that deny by default. %s stands for more attributes.
const production = `
resource "holdfast_cluster" "this" {
  settings            = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  deletion_protection = true
  %s
}
`

// disaster is a cluster with backups, and what it must have again after a total loss.
type disaster struct {
	*cloud
	bucket          *bucket
	backup, restore string // attributes
	addresses       map[string]string
}

// prepareDisaster enables ACLs, adds a token and keys, and waits for a backup. The cluster has the key kept and a service account.
func (c *cloud) prepareDisaster(t *testing.T) *disaster {
	b := newBucket(t)
	d := &disaster{cloud: c, bucket: b, restore: fmt.Sprintf("\nrestore_from = %q", b.destination), backup: fmt.Sprintf(`
  backup    = { destination = %q }
  provision = [{ name = "trust", file = { path = "/etc/ssl/certs/bucket.pem", content = %q } }]`, b.destination, b.certificate)}
	c.tf.File(t, "app.tf", app)
	d.set(t, "")
	c.tf.Apply(t)
	c.output(t, "a", "HOLDFAST_HTTP_TOKEN="+appToken+" holdfast kv put unmanaged saved")
	d.set(t, d.backup)
	c.tf.Apply(t)
	wait.Within(t, time.Minute, "the bucket has a backup", b.hasBackup)
	d.addresses = c.internalAddresses()
	return d
}

func (d *disaster) set(t *testing.T, attributes string) {
	d.tf.File(t, "production_override.tf", fmt.Sprintf(production, attributes))
}

func (c *cloud) internalAddresses() map[string]string {
	all := map[string]string{}
	for node := range c.zones {
		all[node] = c.instance(node).GetNetworkInterfaces()[0].GetNetworkIP()
	}
	return all
}

// strike deletes all machines and disks.
func (d *disaster) strike(t *testing.T) {
	ctx := t.Context()
	for node, zone := range d.zones {
		name := d.name + "-" + node
		d.done(d.instances.SetDeletionProtection(ctx, &computepb.SetDeletionProtectionInstanceRequest{Project: d.project, Zone: zone, Resource: name, DeletionProtection: new(false)}))
		d.done(d.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: d.project, Zone: zone, Instance: name}))
		for _, role := range []string{"-data-1", "-side"} {
			d.done(d.disks.Delete(ctx, &computepb.DeleteDiskRequest{Project: d.project, Zone: zone, Disk: name + role}))
		}
	}
	d.bucket.keepFirstCluster()
}

// recovered checks keys, token, default policy and addresses, and that the next plan is empty.
func (d *disaster) recovered(t *testing.T) {
	t.Helper()
	const get = "HOLDFAST_HTTP_TOKEN=" + appToken + " holdfast kv get"
	if got := d.output(t, "a", get+" unmanaged; "+get+" kept; holdfast kv get kept >/dev/null 2>&1 || echo denied"); got != "saved\nhere\ndenied\n" {
		t.Errorf("the unmanaged key, the managed one, and a read without a token: %q", got)
	}
	if diff := cmp.Diff(d.addresses, d.internalAddresses()); diff != "" {
		t.Errorf("addresses (-before +after): %s", diff)
	}
	d.tf.RequireEmptyPlan(t)
}

// testDisaster loses all machines and disks twice. One edit and one apply restore the cluster the first time; the second
// time, one destroy removes the rest.
func (c *cloud) testDisaster(t *testing.T) {
	d := c.prepareDisaster(t)
	d.strike(t)
	calls := len(c.server.Calls())
	c.tf.RequireApplyError(t, "All data of the cluster is lost", "Set restore_from")
	if disks := c.ids(); len(disks) > 0 {
		t.Fatalf("an apply without restore_from created %v", disks)
	}
	d.set(t, d.backup+d.restore)
	if out := terraform.Unwrap(c.tf.Must(t, 0, "apply", "-auto-approve", "-input=false")); !strings.Contains(out, "Clients need new certificates") {
		t.Errorf("the plan does not mention the new CA:\n%s", out)
	}
	d.recovered(t)
	for _, call := range c.server.Calls()[calls:] {
		if call.Operation != "" && (strings.HasPrefix(call.Method, "compute.firewalls.") || strings.HasPrefix(call.Method, "compute.addresses.")) {
			t.Errorf("%s %s: it was not reused", call.Method, call.Name)
		}
	}
	if code, out := c.tf.Run(t, "destroy", "-auto-approve", "-input=false"); code != 1 || !strings.Contains(out, "deletion_protection = true") {
		t.Errorf("the restored cluster is not protected: %d\n%s", code, out)
	}
	d.strike(t)
}

// TestKilledRecovery kills the apply that restores a lost cluster at each of its steps, and runs it again. The machine boots
// from a baked image, which must stay.
func TestKilledRecovery(t *testing.T) {
	tier.Need(t, tier.Long)
	if os.Getenv(projectVariable) != "" {
		t.Skip("it needs the emulator")
	}
	c := newCloud(t, ofContainers)
	c.bakedNode(t)
	c.tf.File(t, "account_override.tf", withAccount)
	c.tf.Apply(t)
	image := c.checkBootImage(t, "first")
	d := c.prepareDisaster(t)
	d.strike(t)
	d.set(t, d.backup+d.restore)
	c.tf.Apply(t)
	var steps []int
	for i := range strings.Count(c.tf.Progress(), "\n") {
		steps = append(steps, i+1)
	}
	t.Logf("the steps:\n%s", c.tf.Progress())
	d.recovered(t)
	for _, step := range sample.Draw(sample.Read(t), 3, steps) {
		if t.Failed() {
			break
		}
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			d.strike(t)
			apply := c.tf.Start(t, "apply", "-auto-approve", "-input=false")
			tick := time.NewTicker(2 * time.Millisecond)
			defer tick.Stop()
			for ended := false; !ended && strings.Count(c.tf.Progress(), "\n") < step; {
				select {
				case <-apply.Ended:
					ended = true
				case <-tick.C:
				}
			}
			apply.Kill()
			apply.Wait(t)
			t.Log("killed after:", terraform.Tail(strings.TrimSpace(c.tf.Progress()), 1))
			c.tf.Apply(t)
			d.recovered(t)
		})
	}
	if now := c.checkBootImage(t, "first"); now != image {
		t.Errorf("the image is %s, and was %s", now, image)
	}
}
