// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// The owner's secret is known from the start, and an ACL token does not wait for the file to be read again.
func TestOwnerToken(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, agentapi.EngineTokenFile)
	if err := os.WriteFile(path, []byte("FIRST\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	own, other := filepath.Join(dir, "engine.json"), filepath.Join(t.TempDir(), "tuning.json")
	if !loadOwnerToken([]string{other, own}, nil).is("FIRST") || !loadOwnerToken(nil, []string{dir}).is("FIRST") {
		t.Error("the secret is not found with another command line")
	}
	owner := loadOwnerToken([]string{own}, nil)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	key := agentapi.EngineToken{Token: "FIRST"}.StatusKey()
	if !owner.is("FIRST") || !owner.isStatusKey(key) {
		t.Error("the secret was not read at the start")
	}
	if owner.is(key) {
		t.Error("the status key has the owner's permissions")
	}
	for secret, want := range map[string]bool{"SECOND": true, "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f": false} {
		if got := mayBeOwner(secret); got != want {
			t.Errorf("a request with %s waits for the file: %v, want %v", secret, got, want)
		}
	}
}
