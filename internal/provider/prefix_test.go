// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestAccPrefix manages 300 keys with an ephemeral token under default deny, beside the examples, and then loses the state.
func TestAccPrefix(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := newSite(t, true)
	tf := newWorkdir(s)
	tf.configureNodes("nodes = { a = {} }", `settings = { "acl.enabled" = "true", "acl.default_policy" = "deny" }`)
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
resource "holdfast_kv_prefix" "many" {
  provider  = holdfast.deploy
  endpoints = holdfast_cluster.c.endpoints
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

	// Existing keys are imported, unless the whole state is lost.
	if forget, out := tf.command("state", "rm", "holdfast_kv_prefix.many"); forget.Run() != nil {
		t.Fatal(out)
	}
	tf.requireOutput(tf.must(1, "apply", "-auto-approve"), "The prefix already has keys")
	left := expiring() // by the failed applies
	tf.must(0, "import", "holdfast_kv_prefix.many", "partition=default:http://"+s.nodes()["a"].Status.Engine.HTTPAddress+"#app/many/")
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
	tf.must(0, "destroy", "-auto-approve")
}
