// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// The letters of a secret are not case-sensitive, and all of its spellings are one client.
func TestSpellingsOfATokenShareItsRate(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
			cfg.Limits.Read.PerClient = 1
		}})
		server := c.Node(c.Leader("default"))
		c.createAppToken(server, `key_prefix "" { policy = "read" }`)
		c.expectResponse(server, "GET /v1/kv/k?token="+appToken, "", http.StatusNotFound, "")
		c.expectResponse(server, "GET /v1/kv/k?token="+strings.ToUpper(appToken), "", http.StatusTooManyRequests, "client_read_rate")
	})
}
