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

// TestAccRestoreFrom creates clusters from snapshots. The plan refuses a damaged snapshot, an incompatible snapshot
// fails the creation, and a killed apply is resumed.
func TestAccRestoreFrom(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	const one = "nodes = { a = {} }"
	snapshot, err := filepath.Abs("../../engine/internal/backup/testdata/archive.v1.snap") // has the partitions default and p2
	if err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	tf.file("cut.snap", string(whole[:len(whole)-10]))
	from := func(path, stores string) { tf.configureNodes(one, fmt.Sprintf("restore_from = %q\n%s", path, stores)) }

	from(filepath.Join(tf.dir, "cut.snap"), "")
	if out := tf.must(1, "plan"); !strings.Contains(out, "The snapshot cannot be restored") || !strings.Contains(out, "it is truncated") {
		t.Errorf("a plan with half a snapshot:\n%s", out)
	}

	from(snapshot, "") // one store has one partition
	if out := tf.must(1, "apply", "-auto-approve"); !strings.Contains(out, `no such partition "p2"`) {
		t.Errorf("an apply that cannot restore:\n%s", out)
	}
	if out := tf.must(2, "plan", "-detailed-exitcode"); !strings.Contains(out, "restore the keys of") {
		t.Errorf("the plan after it:\n%s", out)
	}
	tf.configureNodes(one, "")
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
	tf.must(0, "destroy", "-auto-approve")

	const protected = `stores = [{}, {}]
settings = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
`
	from(snapshot, protected)
	tf.killAt("restore the keys", true, "apply", "-auto-approve")
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
	for partition, key := range map[string]string{"default": "p0/2", "p2": "p1/2"} {
		if v, err := s.client().GetValue(t.Context(), key, api.Read{Partition: partition}); err != nil || len(v) != 80 {
			t.Errorf("%s in %s: %q, %v", key, partition, v, err)
		}
	}
	token, err := s.client().CreateACLToken(t.Context(), api.ACLToken{})
	if err != nil {
		t.Fatal(err)
	}
	var saved strings.Builder
	if err := s.client().SaveSnapshot(t.Context(), &saved, api.Read{}); err != nil {
		t.Fatal(err)
	}
	secret := newBackupKey(t)
	tf.file("tokens.snap", secret.encrypt(t, saved.String()))
	tf.must(0, "destroy", "-auto-approve")

	from(filepath.Join(tf.dir, "tokens.snap"), protected)
	tf.requireOutput(tf.must(1, "plan"), "Set restore_identity")
	from(filepath.Join(tf.dir, "tokens.snap"), protected+"restore_keep_acls = true"+tf.restoreIdentity(secret))
	if out := tf.must(0, "apply", "-auto-approve"); !strings.Contains(out, "without its ACL tokens") {
		t.Errorf("the plan does not mention tokens:\n%s", out)
	}
	key, _, err := s.client().Get(t.Context(), "p0/2", api.Read{})
	if err != nil {
		t.Fatal(err)
	}
	// The restore is recorded only if the cluster was closed to clients, which it is until ACLs are enabled.
	if setup, err := s.client().Setup(t.Context()); err != nil || !setup.Restored.HasKey("default", key.ModifyIndex) {
		t.Errorf("the key has index %d, and the setup is %+v: %v", key.ModifyIndex, setup, err)
	}
	tokens, err := s.client().ACLTokens(t.Context())
	if err != nil || slices.ContainsFunc(tokens, func(got api.ACLToken) bool { return got.AccessorID == token.AccessorID }) {
		t.Errorf("with restore_keep_acls: %+v, %v", tokens, err)
	}
	tf.must(0, "destroy", "-auto-approve")
}
