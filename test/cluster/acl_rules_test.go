// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestACLSettingsReachClientNodes changes the settings on which decisions depend while a client node has the token in its cache.
func TestACLSettingsReachClientNodes(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const root, secret = "?token=root", "6f1b0c52-0000-4000-8000-000000000001"
		const token, register = "?token=" + secret, "PUT /v1/agent/service/register"
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		a := c.Node("a")
		c.awaitResponse(a, "/v1/operator/settings"+root, `"acl.default_policy":"deny"`)
		web := c.clientOn(c.net.base, "web", "a")
		set := func(name string, value bool) {
			c.expectResponse(a, "PUT /v1/operator/settings"+root, fmt.Sprintf(`{"settings": {%q: "%t"}}`, name, value), http.StatusOK, "")
		}
		c.expectResponse(a, "PUT /v1/acl/policy"+root, `{"Name": "p", "Rules": "service \"vault\" { policy = \"deny\" } key_prefix \"app/\" { policy = \"read\" }"}`, http.StatusOK, "")
		c.expectResponse(a, "PUT /v1/acl/token"+root, `{"SecretID": "`+secret+`", "Policies": [{"Name": "global-management"}, {"Name": "p"}]}`, http.StatusOK, "")
		c.expectResponse(a, "PUT /v1/kv/app/k"+root, "v", http.StatusOK, "")
		c.awaitResponse(web, "/v1/kv/app/"+token+"&keys", "app/k")

		c.expectResponse(web, register+token, `{"Name": "shop"}`, http.StatusOK, "")
		c.expectResponse(web, register+token, `{"Name": "vault"}`, http.StatusForbidden, "")
		c.expectResponse(web, register+token, `{"Name": "Vault", "ID": "other"}`, http.StatusForbidden, "")
		c.expectResponse(web, "PUT /v1/kv/app/k"+token, "v", http.StatusForbidden, "")

		ended := make(chan int, 1)
		go func() {
			status, _ := c.request(web, http.MethodGet, "/v1/kv/app/"+token+"&keys&index=1000000", "")
			ended <- status
		}()
		time.Sleep(time.Second) // virtual: the query reaches the server
		set(settings.KeyListPolicy, true)
		time.Sleep(2 * time.Second)
		if len(ended) == 0 || <-ended != http.StatusForbidden {
			t.Error("the blocking query did not fail when the key list policy was enabled")
		}
	})
}
