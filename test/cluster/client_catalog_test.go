// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A client node dies while the servers are down, so that gossip never sees it fail.
func TestForgottenClientIsReaped(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		probe := time.Second
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{Probe: probe} }})
		cl := c.client("web", "a")
		c.awaitResponse(cl, "/v1/health/node/web", "passing")
		c.awaitResponse(cl, "/_status/ready", "ready")
		c.expectResponse(cl, "PUT /v1/session/create", "", 200, "ID")
		c.Kill("a")
		Eventually(t, "the client node to report that it is not ready", func() error {
			if status, text := c.request(cl, http.MethodGet, "/_status/ready", ""); status != http.StatusServiceUnavailable {
				return fmt.Errorf("%d %s", status, text)
			}
			return nil
		})
		c.stopClient(cl)
		probe = 10 * time.Millisecond
		a := c.Start("a")
		Eventually(t, "the node and its session to be removed", func() error {
			for _, path := range []string{"/v1/session/list", "/v1/health/node/web"} {
				if _, text := c.request(a, http.MethodGet, path, ""); text != "[]" {
					return fmt.Errorf("%s: %s", path, text)
				}
			}
			return nil
		})
	})
}

func TestAgentServicesReturnAfterRestore(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{} }})
		a, cl := c.Node("a"), c.client("web", "a")
		c.awaitResponse(cl, "/v1/health/node/web", "passing")
		archive := c.expectResponse(cl, "GET /v1/snapshot", "", 200, "")
		c.expectResponse(a, "PUT /v1/agent/service/register", `{"Name": "db"}`, 200, "")
		c.expectResponse(cl, "PUT /v1/agent/service/register", `{"Name": "shop"}`, 200, "")
		registered := func() {
			t.Helper()
			c.awaitResponse(a, "/v1/catalog/services", `"db"`)
			c.awaitResponse(a, "/v1/catalog/services", `"shop"`)
		}
		registered()
		for range 2 { // twice, because the anti-entropy run after the start may repair the first restore anyway
			c.expectResponse(cl, "PUT /v1/snapshot", archive, 200, "")
			registered()
		}
	})
}
