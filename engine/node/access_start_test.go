// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

func TestStartingServerDoesNotGuessACLs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		awaitResponses(t, c.Node("a"), "", "200", `PUT /v1/operator/settings {"settings":{"acl.enabled":"true"}}`, "PUT /v1/kv/k v", "GET /v1/kv/k?stale")
		c.Stop("a")
		c.Isolate("a", true)
		c.Config("a").RetryWindow = 200 * time.Millisecond

		// The restarted server must not report a default policy. Client nodes would adopt "deny" from it, although the
		// cluster allows by default.
		n := c.Start("a")
		resp, err := clientOf(n).Get("http://" + n.HTTPAddr() + "/v1/status/leader")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if policy := resp.Header.Get("X-Consul-Default-Acl-Policy"); policy != "" {
			t.Errorf("a server that has not caught up reports the default policy %q", policy)
		}

		// A server that guessed with an empty store would later write an anonymous service into the catalog.
		c.Stop("a")
		dir := c.Config("a").Stores[0].Path
		if err := os.RemoveAll(filepath.Join(dir, "raft")); err != nil {
			t.Fatal(err)
		}
		if err := store.CacheSettings(dir, nil); err != nil {
			t.Fatal(err)
		}
		expectResponses(t, c.Start("a"), "", "500 No cluster leader", `PUT /v1/agent/service/register {"Name":"web"}`)
	})
}

// A pending setup may yet enable ACLs, so their absence must not confirm a registration.
func TestClaimsAwaitSetup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := cluster.New(t, cluster.Options{ID: "77777777-0000-4000-8000-000000000003", AwaitSetup: true}).Node("a")
		cluster.Eventually(t, "a server that has caught up", func() error {
			if err := n.VerifiesClaims(t.Context()); !errors.Is(err, contract.ErrSetupPending) {
				return fmt.Errorf("the setup is not awaited: %w", err)
			}
			return nil
		})
		if _, err := n.CompleteSetup(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(t, "the verification", func() error { return n.VerifiesClaims(t.Context()) })
	})
}
