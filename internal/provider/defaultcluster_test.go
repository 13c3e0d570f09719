// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	closedCluster = "tls = {}\n" + `settings = { "acl.enabled" = "true", "acl.default_policy" = "deny" }`
	byReference   = "location = holdfast_cluster.c.location\ncluster_id = holdfast_cluster.c.id\n"
	afterCluster  = "depends_on = [holdfast_cluster.c]\n"
)

// tenants returns a block of each kind that has a state. Each starts with the given lines.
func tenants(lines string) string {
	return strings.ReplaceAll(`
resource "holdfast_kv" "k" {
LINES
key   = "k"
value = "v"
}
resource "holdfast_kv_prefix" "p" {
LINES
prefix = "p/"
values = { a = "1" }
}
resource "holdfast_acl_policy" "app" {
LINES
name  = "app"
rules = "operator = \"read\""
}
resource "holdfast_client_pool" "web" {
LINES
name  = "web"
nodes = { x = {} }
}
data "holdfast_kv" "k" {
key        = "k"
depends_on = [holdfast_kv.k]
}
data "holdfast_cluster_status" "s" { depends_on = [holdfast_kv.k] }
output "read" { value = "${data.holdfast_kv.k.value} in ${data.holdfast_cluster_status.s.name}" }
`, "LINES", lines)
}

func providerAt(directory, more string) string {
	return fmt.Sprintf("provider \"holdfast\" {\nlocation = %q\n%s\n}\n", "local:"+directory, more)
}

// hasTenants reports whether the cluster has the key and the node of tenants. It fails if only one of them exists.
func (s *site) hasTenants() bool {
	s.t.Helper()
	_, _, err := s.client().Get(s.t.Context(), "k", api.Read{})
	if !errors.Is(err, api.ErrNotFound) {
		s.check(err)
	}
	_, pooled := s.nodes()["x"]
	if pooled != (err == nil) {
		s.t.Fatalf("node x exists: %t, and the key: %v", pooled, err)
	}
	return pooled
}

// TestAccDefaultCluster creates and replaces the default cluster with the provider that names it. It fails without
// env.DefaultCluster.Expect, because the replacement then loses the key.
func TestAccDefaultCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	tf := newWorkdir(s)
	tf.configureNodes("nodes = { a = {} }", closedCluster)
	tf.file("provider.tf", providerAt(s.dir, ""))
	tf.file("tenants.tf", tenants(afterCluster)+`output "x" { value = holdfast_client_pool.web.node_addresses["x"] }`)
	tf.requireOutput(tf.must(0, "apply", "-auto-approve"), `read = "v in acc"`, fmt.Sprintf("x = %q", s.status("x").Spec.BindAddress))
	tf.file("ephemeral.tf", "ephemeral \"holdfast_client_certificate\" \"c\" { name = \"ci\" }\nephemeral \"holdfast_acl_token\" \"t\" {}\n")
	tf.must(0, "plan", "-detailed-exitcode")
	tf.file("ephemeral.tf", "")

	tf.file("tenants.tf", tenants(byReference))
	tf.requireOutput(tf.must(0, "apply", "-auto-approve"), "0 added, 0 changed, 0 destroyed")
	tf.file("tenants.tf", tenants(afterCluster))
	tf.must(0, "plan", "-detailed-exitcode")

	tf.requireOutput(tf.must(0, "apply", "-auto-approve", "-replace="+address), "5 added, 0 changed, 5 destroyed")
	if !s.hasTenants() {
		t.Error("the new cluster is empty")
	}
	tf.must(0, "plan", "-detailed-exitcode")

	tf.file("provider.tf", "")
	tf.requireOutput(tf.must(1, "plan"), "No cluster is specified")
	tf.file("provider.tf", providerAt(s.dir, ""))
	tf.must(0, "destroy", "-auto-approve")
}

// TestAccDefaultClusterByAlias takes the default from a cluster of another alias, so it is unknown whenever that is created.
func TestAccDefaultClusterByAlias(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, true)
	tf := newWorkdir(s)
	const alias = "provider \"holdfast\" { alias = \"servers\" }\n"
	tf.configureNodes("nodes = { a = {} }", "provider = holdfast.servers")
	tf.file("provider.tf", alias+"provider \"holdfast\" {\n"+byReference+"}\n")
	tf.file("tenants.tf", strings.Replace(tenants(""), `depends_on = [holdfast_kv.k] }`, "}", 1))
	tf.file("acl_override.tf", "resource \"holdfast_cluster\" \"c\" {\n"+closedCluster+"\n}\n")
	tf.requireOutput(tf.must(1, "plan"), "The provider's cluster is not known until the apply", "depends_on")
	tf.file("tenants.tf", tenants(""))
	tf.requireOutput(tf.must(0, "apply", "-auto-approve"), `read = "v in acc"`)
	tf.must(0, "plan", "-detailed-exitcode")

	tf.requireOutput(tf.must(0, "apply", "-auto-approve", "-replace="+address), "5 added, 0 changed, 5 destroyed")
	if !s.hasTenants() {
		t.Error("the new cluster is empty")
	}
	tf.must(0, "plan", "-detailed-exitcode")
	tf.must(0, "destroy", "-auto-approve")
}

// TestAccDefaultClusterChanges changes the default of a state that has no cluster. It fails if env.Env.DefaultID does not look up the ID.
func TestAccDefaultClusterChanges(t *testing.T) {
	t.Parallel()
	first, second := newWorkdir(newSite(t, true)), newWorkdir(newSite(t, true))
	for _, owner := range []*workdir{first, second} {
		owner.configureNodes("nodes = { a = {} }", closedCluster)
		owner.must(0, "apply", "-auto-approve")
	}
	tf := newWorkdir(first.site)
	tf.file("main.tf", `terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}`+tenants(""))
	nowhere := providerAt(t.TempDir(), "")
	tf.file("provider.tf", nowhere)
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "The provider's cluster was not found", "depends_on")
	tf.file("provider.tf", providerAt(first.site.dir, ""))
	tf.must(0, "apply", "-auto-approve")

	tf.file("provider.tf", nowhere)
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "cannot tell whether this resource stays in its cluster")
	tf.file("provider.tf", providerAt(second.site.dir, fmt.Sprintf("cluster_id = %q", first.status("a").Spec.Cluster.ID)))
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "Another cluster exists at the provider's location")
	if !first.hasTenants() {
		t.Fatal("a refused plan has deleted the objects")
	}

	tf.file("provider.tf", providerAt(second.site.dir, ""))
	tf.requireOutput(tf.must(0, "apply", "-auto-approve"), "4 added, 0 changed, 4 destroyed")
	if first.hasTenants() || !second.hasTenants() {
		t.Error("the objects have not moved")
	}

	second.must(0, "apply", "-auto-approve", "-replace="+address)
	tf.must(0, "apply", "-auto-approve")
	if !second.hasTenants() {
		t.Error("the cluster that was created again is empty")
	}
	tf.must(0, "plan", "-detailed-exitcode")
	tf.must(0, "destroy", "-auto-approve")
}
