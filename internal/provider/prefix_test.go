// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestAccPrefix manages 300 keys with an ephemeral token through a client node, with TLS and default deny, beside the examples.
// It restarts the engines, and loses the state.
func TestAccPrefix(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := newSite(t, true)
	tf := newWorkdir(s)
	tf.configureNodes("nodes = { a = {}, b = { server = false } }", `tls = {}
settings = { "acl.enabled" = "true", "acl.default_policy" = "deny" }`)
	tf.env = append(tf.env, "TF_VAR_app_token=5ec2e7aa-0000-4000-8000-000000000001")
	for i, name := range []string{
		"resources/holdfast_kv/resource.tf", "resources/holdfast_kv_prefix/resource.tf", "resources/holdfast_acl_policy/resource.tf",
		"resources/holdfast_acl_token/resource.tf", "ephemeral-resources/holdfast_acl_token/ephemeral-resource.tf",
	} {
		b, err := os.ReadFile("../../examples/" + name)
		if err != nil {
			t.Fatal(err)
		}
		tf.file(fmt.Sprint("example", i, ".tf"), strings.ReplaceAll(string(b), "holdfast_cluster.orders", "holdfast_cluster.c"))
	}
	configure := func(keys int) {
		tf.file("many.tf", fmt.Sprintf(`
ephemeral "holdfast_client_certificate" "deploy" {
  location   = holdfast_cluster.c.location
  cluster_id = holdfast_cluster.c.id
  name       = "deploy"
}
provider "holdfast" {
  alias = "https"
  api = {
    ca_certificate     = ephemeral.holdfast_client_certificate.deploy.ca_certificate
    client_certificate = ephemeral.holdfast_client_certificate.deploy.certificate
    client_key         = ephemeral.holdfast_client_certificate.deploy.private_key
    token              = ephemeral.holdfast_acl_token.deploy.secret_id
  }
}
output "client" { value = holdfast_cluster.c.endpoints.b }
resource "holdfast_kv_prefix" "many" {
  provider  = holdfast.https
  endpoints = { b = holdfast_cluster.c.endpoints.b }
  prefix    = "app/many/"
  values    = { for i in range(%d) : i => "v" }
}`, keys))
	}
	configure(300)
	tf.must(0, "apply", "-auto-approve")
	c := s.client()
	c.AuthorizeAll()
	expect := func(keys, transactions int) {
		t.Helper()
		pairs, _, err := c.List(ctx, "app/many/", api.Read{})
		indexes := map[uint64]bool{}
		for _, pair := range pairs {
			indexes[pair.ModifyIndex] = true
		}
		if err != nil || len(pairs) != keys || len(indexes) != transactions {
			t.Fatalf("got %d keys from %d transactions, want %d from %d: %v", len(pairs), len(indexes), keys, transactions, err)
		}
	}
	put := func(key, value string) {
		t.Helper()
		if err := c.Put(ctx, "app/many/"+key, []byte(value), api.Write{}); err != nil {
			t.Fatal(err)
		}
	}
	expiring := func() int {
		t.Helper()
		tokens, err := c.ACLTokens(ctx)
		all := len(tokens)
		lasting := slices.DeleteFunc(tokens, func(token api.ACLToken) bool { return token.ExpirationTime != nil })
		if err != nil || len(lasting) != 2 {
			t.Fatalf("%d tokens do not expire, want the anonymous one and that of the example: %v", len(lasting), err)
		}
		return all - len(lasting)
	}
	expect(300, 3)
	if n := expiring(); n > 0 {
		t.Errorf("the apply has left %d tokens", n)
	}

	for _, node := range []string{"a", "b"} {
		if _, err := s.Node(node).Agent().Restart(ctx); err != nil {
			t.Fatal(err)
		}
	}
	s.serves(time.Minute)
	expect(300, 3)

	// Drift is reverted in one transaction, but only as the plan has shown it.
	put("7", "\xff")
	put("foreign", "first")
	put("e\u0301", "v")
	configure(301)
	tf.requireOutput(tf.must(0, "plan", "-out=tfplan"), `"foreign"`, "(binary or unnormalized data)", `u0301`)
	put("foreign", "second")
	tf.requireOutput(tf.must(1, "apply", "tfplan"), "Another client changed a key")
	tf.must(0, "apply", "-auto-approve")
	expect(301, 4)

	if taint, out := tf.command("taint", "holdfast_kv_prefix.many"); taint.Run() != nil {
		t.Fatal(out)
	}
	tf.must(0, "apply", "-auto-approve")
	expect(301, 3)

	// Keys that differ from the configuration must be imported.
	if forget, out := tf.command("state", "rm", "holdfast_kv_prefix.many"); forget.Run() != nil {
		t.Fatal(out)
	}
	put("7", "other")
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "The prefix already has keys")
	left := expiring() // by the failed applies
	var client string
	tf.outputValue("client", &client)
	tf.must(0, "import", "holdfast_kv_prefix.many", "partition=default:"+client+"#app/many/")
	tf.must(0, "apply", "-auto-approve")
	if forget, out := tf.command("state", "rm", "holdfast_kv_prefix.config"); forget.Run() != nil {
		t.Fatal(out)
	}
	tf.must(0, "import", "holdfast_kv_prefix.config", "with-values:local:"+s.dir+"#app/config/")
	tf.requireOutput(tf.must(0, "apply", "-auto-approve"), "0 added, 1 changed, 0 destroyed") // it adopts the keys
	tf.must(0, "plan", "-detailed-exitcode")
	configure(0)
	tf.must(0, "apply", "-auto-approve")
	expect(0, 0)
	if err := os.Remove(filepath.Join(tf.dir, "terraform.tfstate")); err != nil {
		t.Fatal(err)
	}
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")

	tf.must(0, "destroy", "-auto-approve", "-target=holdfast_kv_prefix.config")
	if keys, _, err := c.Keys(ctx, "app/", "", api.Read{}); err != nil || len(keys) > 0 {
		t.Errorf("these keys remain: %v, %v", keys, err)
	}
	if n := expiring(); n != left {
		t.Errorf("successful runs have left %d tokens", n-left)
	}
	s.deleteRemainingToken(c)
	tf.must(0, "destroy", "-auto-approve")
}

// deleteRemainingToken revokes a provider's token during an apply, so that it cannot delete the ephemeral one that it has
// created. It then runs the command that the warning advises.
func (s *site) deleteRemainingToken(c *api.Client) {
	t := s.t
	management := func() api.ACLToken {
		token, err := c.CreateACLToken(t.Context(), api.ACLToken{Policies: []api.ACLLink{{Name: "global-management"}}})
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	issuer := management()
	server := s.status("a").Engine.HTTPAddress
	holdfast := os.Getenv("HOLDFAST_BINARY")
	tf := newWorkdir(s)
	tf.env = append(tf.env, "HOLDFAST_HTTP_ADDR="+server, "HOLDFAST_HTTP_TOKEN="+management().SecretID)
	tf.file("main.tf", fmt.Sprintf(`
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
provider "holdfast" {
  api = { endpoints = { a = "http://%s" }, token = %q }
}
ephemeral "holdfast_acl_token" "remaining" {}
resource "terraform_data" "revoke" {
  provisioner "local-exec" {
    command     = "%s acl token delete -accessor-id %s"
    environment = { IN_USE = ephemeral.holdfast_acl_token.remaining.accessor_id }
  }
}`, server, issuer.SecretID, holdfast, issuer.AccessorID))
	out := strings.Join(strings.Fields(tf.must(0, "apply", "-auto-approve")), " ")
	advice := regexp.MustCompile(`To delete it sooner, run holdfast ([^.]+ ([0-9a-f-]+))\.`).FindStringSubmatch(out)
	if advice == nil {
		t.Fatalf("the apply advises no command: %s", out)
	}
	if _, err := c.ACLToken(t.Context(), advice[2]); err != nil {
		t.Fatalf("the token has not remained: %v", err)
	}
	advised := exec.CommandContext(t.Context(), holdfast, strings.Fields(advice[1])...)
	advised.Env = tf.env
	if out, err := advised.CombinedOutput(); err != nil {
		t.Fatalf("holdfast %s: %v: %s", advice[1], err, out)
	}
	if _, err := c.ACLToken(t.Context(), advice[2]); !errors.Is(err, api.ErrNoACL) {
		t.Errorf("after the advised command, reading the token returns %v", err)
	}
}
