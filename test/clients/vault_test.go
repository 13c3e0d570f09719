// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"os"
	"os/exec"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestVault runs Vault's storage backend tests against two nodes, using Vault's Consul backend and a token with only
// the permissions that Vault needs. The build is large, so the test runs only in the release tier.
func TestVault(t *testing.T) {
	tier.Need(t, tier.Long)
	c := start(t)
	token := only(t, c, `key_prefix "vault/" { policy = "write" } session_prefix "" { policy = "write" }`)
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-v", ".")
	cmd.Dir = "vault"
	cmd.Env = append(os.Environ(), "STORES="+c.Node(c.Leader("default")).HTTPAddr()+","+c.Node(c.Follower("default")).HTTPAddr(), "TOKEN="+token)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
