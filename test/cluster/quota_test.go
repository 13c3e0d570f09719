// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A snapshot of data above the quota is restored by its cluster and by an equal one. A smaller cluster refuses it. A dry run
// always has the status of the restore, and changes nothing.
func TestRestoreAboveTheQuota(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const quota = 1 << 20
		value := strings.Repeat("v", 500_000)
		c := New(t, Options{Configure: limitedTo(&node.Limits{DataQuota: quota})})
		leader := c.Leader("default")
		c.awaitLevel(leader, kv.LatestLevel())
		for i := range 3 {
			c.Put(leader, fmt.Sprint("k", i), value)
		}
		c.expectResponse(c.Node(leader), "PUT /v1/kv/more", "v", http.StatusInsufficientStorage, "")
		archive := c.expectResponse(c.Node(leader), "GET /v1/snapshot", "", http.StatusOK, "")
		restore := func(c *Cluster, at interface{ HTTPAddr() string }, query string, status int) {
			t.Helper()
			c.expectResponse(at, "DELETE /v1/kv/k2", "", http.StatusOK, "")
			c.expectResponse(at, "POST /v1/snapshot?dry-run"+query, archive, status, "")
			c.expectResponse(at, "GET /v1/kv/k2", "", http.StatusNotFound, "")
			c.expectResponse(at, "PUT /v1/snapshot?"+query, archive, status, "")
			if status == http.StatusOK {
				c.expectResponse(at, "GET /v1/kv/k2?raw", "", http.StatusOK, value)
			}
		}
		restore(c, c.Node(c.Follower("default")), "", http.StatusOK)
		restore(c, c.client("web", "a"), "", http.StatusOK)
		c.expectResponse(c.Node(leader), "PUT /v1/snapshot?dry-run", archive, http.StatusMethodNotAllowed, "POST")
		c.expectResponse(c.Node(leader), "POST /v1/snapshot", archive, http.StatusMethodNotAllowed, "PUT")

		for quota, status := range map[int64]int{quota: http.StatusOK, quota / 2: http.StatusInsufficientStorage} {
			other := New(t, Options{Servers: 1, ID: uuid.NewV4().String(), Configure: func(cfg *node.Config) { cfg.Limits.DataQuota = quota }})
			other.awaitLevel(other.Leader("default"), kv.LatestLevel())
			restore(other, other.Node("a"), "&other-cluster", status)
		}
	})
}

// At the quota an operator can still obtain a token that deletes data, but ACLs cannot grow without a bound.
func TestACLsAtTheQuota(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: limitedTo(&node.Limits{DataQuota: 64 << 10})})
		c.awaitLevel(c.Leader("default"), kv.LatestLevel())
		n, root, cleaner := c.Node("a"), uuid.NewV4().String(), uuid.NewV4().String()
		c.Put("a", "ballast", strings.Repeat("v", 64<<10))
		c.expectResponse(n, "PUT /v1/operator/settings", `{"settings": {"acl.enabled": "true"}}`, http.StatusOK, "")
		c.expectResponse(n, "PUT /v1/acl/bootstrap", `{"BootstrapSecret": "`+root+`"}`, http.StatusOK, "")
		c.expectResponse(n, "PUT /v1/operator/settings?token="+root, `{"settings": {"acl.default_policy": "deny"}}`, http.StatusOK, "")
		c.expectResponse(n, "PUT /v1/acl/policy?token="+root, `{"Name": "clean", "Rules": "key_prefix \"\" { policy = \"write\" }"}`, http.StatusOK, "")
		c.expectResponse(n, "PUT /v1/acl/token?token="+root, `{"SecretID": "`+cleaner+`", "Policies": [{"Name": "clean"}]}`, http.StatusOK, "")

		for i, status := 0, http.StatusOK; status != http.StatusInsufficientStorage; i++ {
			if status != http.StatusOK || i > 40 {
				t.Fatalf("policy %d: status %d", i, status)
			}
			status, _ = c.request(n, http.MethodPut, "/v1/acl/policy?token="+root, fmt.Sprintf(`{"Name": "p%d", "Rules": "#%s"}`, i, strings.Repeat("x", 32<<10)))
		}
		c.expectResponse(n, "DELETE /v1/kv/ballast?token="+cleaner, "", http.StatusOK, "true")
	})
}

// While one team has filled the quota, another still locks and registers, and the operator changes ACLs.
func TestOperationAtTheQuota(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const app = "token=" + appToken
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			limitedTo(&node.Limits{DataQuota: 64 << 10})(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		n := c.Node(c.Leader("default"))
		c.awaitResponse(n, "/v1/health/node/a?token=root", "passing")
		c.expectResponse(n, "PUT /v1/kv/other/ballast?token=root", strings.Repeat("x", 64<<10), http.StatusOK, "true")

		c.createAppToken(n, `key_prefix "app/" { policy = "write" } service "app" { policy = "write" } session_prefix "" { policy = "write" }`)
		var session struct{ ID string }
		if err := json.Unmarshal([]byte(c.expectResponse(n, "PUT /v1/session/create?"+app, "{}", http.StatusOK, "ID")), &session); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(n, "PUT /v1/kv/app/leader?acquire="+session.ID+"&"+app, "a", http.StatusOK, "true")
		c.expectResponse(n, "PUT /v1/agent/service/register?"+app, `{"Name": "app", "Check": {"TTL": "1h"}}`, http.StatusOK, "")
		c.expectResponse(n, "PUT /v1/agent/check/pass/service:app?"+app, "", http.StatusOK, "")
		c.awaitResponse(n, "/v1/health/service/app?passing&token=root", "service:app")
		c.expectResponse(n, "PUT /v1/kv/app/data?"+app, "v", http.StatusInsufficientStorage, "limits.data_quota")
	})
}

// The quota of a prefix holds on every path to the leader, and after a restart and a restore. It never prevents a restore.
func TestPrefixQuota(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const setting = settings.PrefixQuota + "team/"
		c := New(t, Options{Configure: gossiping})
		c.awaitLevel(c.Leader("default"), kv.LatestLevel())
		web, value := c.client("web", "a"), strings.Repeat("v", 3000)
		confined := func() {
			t.Helper()
			for _, at := range []interface{ HTTPAddr() string }{c.Node(c.Leader("default")), c.Node(c.Follower("default")), web} {
				c.expectResponse(at, "PUT /v1/kv/team/new", "v", http.StatusInsufficientStorage, setting)
				c.expectResponse(at, "PUT /v1/txn", `[{"KV": {"Verb": "set", "Key": "team/new"}}]`, http.StatusInsufficientStorage, "2048")
				c.expectResponse(at, "PUT /v1/kv/team/k", value, http.StatusOK, "true")
				c.expectResponse(at, "PUT /v1/kv/other/k", value, http.StatusOK, "true")
			}
		}
		c.expectResponse(web, "PUT /v1/kv/team/k", value, http.StatusOK, "true")
		archive := c.expectResponse(web, "GET /v1/snapshot", "", http.StatusOK, "")
		c.expectResponse(web, "PUT /v1/operator/settings", `{"settings": {"`+setting+`": "2KiB"}}`, http.StatusOK, "")
		confined()

		for _, name := range c.Names() {
			c.Stop(name)
			c.Start(name)
		}
		c.awaitResponse(web, "/v1/kv/team/k", "team/k")
		c.expectResponse(web, "DELETE /v1/kv/team/?recurse", "", http.StatusOK, "true")
		c.expectResponse(web, "PUT /v1/kv/team/new", "v", http.StatusOK, "true")
		c.expectResponse(web, "PUT /v1/snapshot", archive, http.StatusOK, "")
		confined()

		c.expectResponse(web, "PUT /v1/operator/settings", `{"settings": {"`+setting+`": null}}`, http.StatusOK, "")
		c.expectResponse(web, "PUT /v1/kv/team/new", value, http.StatusOK, "true")
	})
}
