// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

func withACLBlock(block node.ACLConfig) func(*node.Config) {
	block.Enabled, block.Deny = true, true
	return func(cfg *node.Config) { cfg.Restrictions.ACL = block }
}

// TestACLBlock checks that the acl block in one server's configuration applies to that server from its start, and later to
// the whole cluster.
func TestACLBlock(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const root, reader = "?token=root", "6f1b0c52-0000-4000-8000-000000000001"
		c := New(t, Options{Configure: gossiping})
		c.Put("b", "k", "v")
		c.awaitLevel("b", kv.LatestLevel())
		c.Stop("a")

		strict := c.clientOn(c.net.base, "strict", "b", withACLBlock(node.ACLConfig{DefaultToken: reader}))
		c.awaitResponse(strict, "/_status/ready", "ready")
		c.expectResponse(strict, "GET /v1/kv/k", "", http.StatusForbidden, "does not deny by default")
		c.expectResponse(strict, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusForbidden, "does not deny by default")
		if !slices.ContainsFunc(strict.Stores().Problems, func(p api.Problem) bool { return p.Kind == string(health.Unenforced) }) {
			t.Errorf("problems: %+v", strict.Stores().Problems)
		}

		withACLBlock(node.ACLConfig{InitialManagementToken: "root", RecoveryToken: "recovery"})(c.Config("a"))
		c.Isolate("a", true)
		a := c.Start("a")
		c.expectResponse(a, "GET /v1/agent/self", "", http.StatusForbidden, "")
		c.expectResponse(a, "GET /v1/agent/self?token=recovery", "", http.StatusOK, "")
		c.Isolate("a", false)
		for _, name := range c.Names() {
			c.awaitResponse(c.Node(name), "/v1/operator/settings"+root, `"acl.default_policy":"deny"`)
			c.expectResponse(c.Node(name), "GET /v1/kv/k", "", http.StatusForbidden, "Permission denied")
			c.expectResponse(c.Node(name), "PUT /v1/acl/bootstrap", "", http.StatusForbidden, "no longer allowed")
		}
		c.expectResponse(a, "GET /v1/kv/k?token=recovery", "", http.StatusForbidden, "Permission denied")

		// The default token applies to its own node only.
		c.expectResponse(a, "PUT /v1/acl/token"+root, `{"SecretID": "`+reader+`", "Policies": [{"Name": "global-management"}]}`, http.StatusOK, "")
		c.awaitResponse(strict, "/v1/kv/k?raw", "v")
		c.expectResponse(a, "GET /v1/kv/k", "", http.StatusForbidden, "Permission denied")

		const disable = `{"settings": {"acl.enabled": "false"}}`
		c.expectResponse(a, "PUT /v1/operator/settings"+root, disable, http.StatusConflict, "acl block")
		c.expectResponse(c.Node("b"), "PUT /v1/operator/settings"+root, disable, http.StatusOK, "")
		c.awaitResponse(c.Node("b"), "/v1/operator/settings"+root, `"acl.enabled":"true"`)

		// A deleted token stays deleted, and a client node does not accept it from its cache.
		var initial api.ACLToken
		if err := json.Unmarshal([]byte(c.expectResponse(a, "GET /v1/acl/token/self"+root, "", http.StatusOK, "Initial Management")), &initial); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(strict, "PUT /v1/agent/service/register"+root, `{"Name": "web"}`, http.StatusOK, "")
		c.expectResponse(a, "DELETE /v1/acl/token/"+initial.AccessorID+"?token="+reader, "", http.StatusOK, "")
		Eventually(t, "all servers to refuse the token", func() error {
			for _, name := range c.Names() {
				if status, text := c.request(c.Node(name), http.MethodGet, "/v1/kv/k"+root, ""); status != http.StatusForbidden {
					return fmt.Errorf("%s: %d %s", name, status, text)
				}
			}
			return nil
		})
		c.expectResponse(strict, "PUT /v1/agent/service/register"+root, `{"Name": "web"}`, http.StatusForbidden, "ACL not found")
		c.Stop("a")
		a = c.Start("a")
		c.awaitResponse(a, "/v1/kv/k?raw&token="+reader, "v")
		time.Sleep(time.Second) // virtual; several rounds of replicating the block
		c.expectResponse(a, "GET /v1/kv/k"+root, "", http.StatusForbidden, "ACL not found")
	})
}

// A client node takes a token's permissions from this response, also in the moments before a server has stored the token.
func TestInitialTokenHasItsPolicyFromTheStart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
		c.expectResponse(c.Node("a"), "GET /v1/acl/token/self?expanded=true&token=root", "", http.StatusOK, `service_prefix`)
	})
}
