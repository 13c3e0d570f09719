// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A client node keeps long policies, and lets the check of one token confirm the others. Neither may delay a change.
func TestChangesOfALongPolicyReachAClientNode(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		rules := func(access string) string {
			return strings.Repeat(`key "k" { policy = "read" }`+"\n", 100) + `agent_prefix "" { policy = "` + access + `" }`
		}
		server := c.Node(c.Leader("default"))
		c.createAppToken(server, rules("read"))
		var token api.ACLToken
		if err := json.Unmarshal([]byte(c.expectResponse(server, "GET /v1/acl/token/self?token="+appToken, "", http.StatusOK, "")), &token); err != nil {
			t.Fatal(err)
		}
		web := c.clientOn(c.net.base, "web", "a", withACLBlock(node.ACLConfig{}))
		c.awaitResponse(web, "/_status/ready", "ready")
		expect := func(status int) {
			t.Helper()
			for range 2 {
				time.Sleep(time.Second) // virtual: how long the node caches a token
				c.expectResponse(web, "GET /v1/agent/self"+asRoot, "", http.StatusOK, "")
				c.expectResponse(web, "GET /v1/agent/self?token="+appToken, "", status, "")
			}
		}
		update := func(access string) {
			t.Helper()
			policy := token.Policies[0]
			c.expectResponse(server, "PUT /v1/acl/policy/"+policy.ID+asRoot, fmt.Sprintf(`{"Name": %q, "Rules": %q}`, policy.Name, rules(access)), http.StatusOK, "")
		}
		expect(http.StatusOK)
		update("deny")
		expect(http.StatusForbidden)
		update("read")
		expect(http.StatusOK)
		c.expectResponse(server, "DELETE /v1/acl/token/"+token.AccessorID+asRoot, "", http.StatusOK, "")
		expect(http.StatusForbidden)
	})
}
