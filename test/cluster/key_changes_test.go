// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A position is valid at every node and across restarts, with TLS and default deny.
func TestKeyChanges(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		issue := ownCA(t)
		c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
			secured(issue)(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		accessor := c.createAppToken(c.Node(c.Leader("default")), `key_prefix "app/" { policy = "read" } key_prefix "app/secret" { policy = "deny" }`)
		web := c.clientOn(c.net.base, "web", "a", withACLBlock(node.ACLConfig{}), func(cfg *node.Config) { cfg.Security = issue(clientNodeRole, "web") })
		write := func(request string) { c.expectResponse(web, request+"token=root", "", http.StatusOK, "true") }
		appAt := func(at endpoint) *api.Client {
			client, err := c.newAPI(api.Config{Addresses: []string{at.HTTPAddr()}, Header: http.Header{"X-Consul-Token": {appToken}}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(client.Close)
			return client
		}
		keys, position := map[string]api.KVPair{}, api.Position{}
		follow := func(at endpoint, read api.Read, changed int, want string) {
			t.Helper()
			changes, _, err := appAt(at).Changes(t.Context(), "app/", position, read)
			changes.Apply(keys)
			if got := strings.Join(slices.Sorted(maps.Keys(keys)), " "); err != nil || len(changes.Changes) != changed || got != want {
				t.Errorf("the changes %+v lead to %q, want %d that lead to %q: %v", changes, got, changed, want, err)
			}
			position = changes.Next
		}

		for _, key := range []string{"a", "b", "dir/1", "dir/2", "secret"} {
			write("PUT /v1/kv/app/" + key + "?")
		}
		names, page, err := appAt(web).KeysPage(t.Context(), "app/", "/", api.Page{Limit: 1, After: "app/a"}, api.Read{})
		if err != nil || !slices.Equal(names, []string{"app/b"}) || !page.More || page.Next.After != "app/b" {
			t.Errorf("the page is %q, %+v: %v", names, page, err)
		}
		follow(web, api.Read{}, 5, "app/a app/b app/dir/1 app/dir/2")

		// Every server has every acknowledged write, without being asked to wait for it.
		for _, name := range c.Names() {
			for _, mode := range []api.Read{{}, {Consistency: api.Consistent}} {
				write("PUT /v1/kv/app/new?")
				follow(c.Node(name), mode, 1, "app/a app/b app/dir/1 app/dir/2 app/new")
				write("DELETE /v1/kv/app/new?")
				c.expectResponse(c.Node(name), "GET /v1/kv/app/?keys&token="+appToken, "", http.StatusOK, `"app/dir/2"]`)
				follow(c.Node(name), mode, 1, "app/a app/b app/dir/1 app/dir/2")
			}
		}

		write("DELETE /v1/kv/app/dir/?recurse&")
		write("DELETE /v1/kv/app/secret?")
		for _, name := range c.Names() {
			c.Stop(name)
			c.Start(name)
		}
		for _, name := range c.Names() {
			c.awaitResponse(c.Node(name), "/_status/ready", "ready")
		}
		follow(web, api.Read{}, 1, "app/a app/b")

		var watch sync.WaitGroup
		watch.Go(func() { follow(web, api.Read{Wait: time.Minute}, 1, "app/b") })
		time.Sleep(time.Second) // virtual: the watch reaches a server
		write("DELETE /v1/kv/app/a?")
		watch.Wait()

		watch.Go(func() {
			target := fmt.Sprintf("/v1/kv/app/?recurse&wait=1m&since=%d&scope=%s&token=%s", position.Index, position.Scope, appToken)
			if status, text := c.request(web, http.MethodGet, target, ""); status != http.StatusForbidden {
				t.Errorf("the watch of a deleted token ended with %d %s", status, text)
			}
		})
		time.Sleep(time.Second)
		c.expectResponse(web, "DELETE /v1/acl/token/"+accessor+"?token=root", "", http.StatusOK, "")
		watch.Wait()
	})
}

// A server that has lost contact with the leader serves pages and changes only in stale mode, and never moves a position back.
func TestKeyChangesAtIsolatedServer(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Put(c.Leader("default"), "app/old", "")
		isolated := c.Follower("default")
		c.awaitResponse(c.Node(isolated), "/v1/kv/app/?keys&stale", "app/old")
		c.Isolate(isolated, true)
		leader := c.LeaderOther("default", isolated)
		c.Put(leader, "app/new", "")
		current, _, err := c.apiClientWithToken("", leader).Changes(t.Context(), "app/", api.Position{}, api.Read{})
		if err != nil {
			t.Fatal(err)
		}
		stale, _, err := c.apiClientWithToken("", isolated).Changes(t.Context(), "app/", current.Next, api.Read{Consistency: api.Stale})
		if err != nil || len(stale.Changes) > 0 || stale.Next != current.Next {
			t.Errorf("a stale read at %+v returned %+v: %v", current.Next, stale, err)
		}
		for _, query := range []string{"recurse", "recurse&since=0", "keys&limit=5"} {
			if status, text := c.request(c.Node(isolated), http.MethodGet, "/v1/kv/app/?"+query, ""); status < http.StatusInternalServerError {
				t.Errorf("?%s: %d %s", query, status, text)
			}
		}
	})
}
