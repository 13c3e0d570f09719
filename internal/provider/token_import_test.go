// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestAccTokenAfterLostState follows the advice for a token whose secret already exists.
func TestAccTokenAfterLostState(t *testing.T) {
	variation(t)
	t.Parallel()
	tf := newWorkdir(newSite(t, os.Geteuid() != 0))
	tf.configureNodes("nodes = { a = {} }", `settings = { "acl.enabled" = "true" }`)
	const token = `
resource "holdfast_acl_token" "app" {
  location     = holdfast_cluster.c.location
  cluster_id   = holdfast_cluster.c.id
  secret_id_wo = "5ec2e7aa-0000-4000-8000-000000000001"

  secret_id_wo_version = 1
}`
	tf.file("token.tf", token)
	tf.must(0, "apply", "-auto-approve")
	if forget, out := tf.command("state", "rm", "holdfast_acl_token.app"); forget.Run() != nil {
		t.Fatal(out)
	}
	tf.file("token.tf", strings.Replace(token, "secret_id_wo =", "description = \"changed\"\nsecret_id_wo =", 1)) // an equal token would be adopted
	out := tf.must(1, "apply", "-auto-approve")
	id := regexp.MustCompile(`terraform import ADDRESS '([^']+)'`).FindStringSubmatch(strings.Join(strings.Fields(out), " "))
	if id == nil {
		t.Fatalf("no import is suggested:\n%s", out)
	}
	tf.must(0, "import", "holdfast_acl_token.app", id[1])
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
}
