// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vault

import (
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/vault/physical/consul"
	"github.com/hashicorp/vault/sdk/physical"
)

// TestStorage runs Vault's own storage backend tests. TestVault in the parent module starts it, with the addresses of
// two nodes in STORES and an ACL token in TOKEN.
func TestStorage(t *testing.T) {
	stores := strings.Split(os.Getenv("STORES"), ",")
	if len(stores) != 2 {
		t.Skip("requires two addresses in STORES, which TestVault in the parent directory sets")
	}
	open := func(store, path, token string) physical.Backend {
		t.Helper()
		b, err := consul.NewConsulBackend(map[string]string{"address": store, "path": "vault/" + path, "token": token}, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	token := os.Getenv("TOKEN")
	physical.ExerciseBackend(t, open(stores[0], "data/", token))
	physical.ExerciseBackend_ListPrefix(t, open(stores[1], "lists/", token))
	physical.ExerciseTransactionalBackend(t, open(stores[0], "transactions/", token))
	one, ok := open(stores[0], "locks/", token).(physical.HABackend)
	two, both := open(stores[1], "locks/", token).(physical.HABackend)
	if !ok || !both {
		t.Fatal("the backend does not implement physical.HABackend")
	}
	physical.ExerciseHABackend(t, one, two)

	if err := open(stores[0], "data/", "").Put(t.Context(), &physical.Entry{Key: "core/x", Value: []byte("v")}); err == nil {
		t.Error("a write without a token succeeded")
	}
}
