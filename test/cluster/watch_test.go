// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"flag"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/watchcheck"
)

var watchSeed = flag.Uint64("watch-seed", 1, "the first seed of TestWatches")

// TestWatches checks the rules of package watchcheck with TLS and default deny. Only the long form applies every kind of change,
// and evicts tombstones.
func TestWatches(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	runs := []watchcheck.Config{{Steps: 6}}
	if tier.Has(tier.Long) {
		runs = []watchcheck.Config{{Steps: 100, Deletions: 80_000}, {Steps: 100}}
	}
	for i, cfg := range runs {
		cfg.Seed = *watchSeed + uint64(i)
		cfg.Token = "root"
		cfg.Wait = 2 * time.Second
		cfg.Restores = true
		t.Run(fmt.Sprint("seed", cfg.Seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				cfg.Nodes = watchedNodes(t)
				report, err := watchcheck.Run(t.Context(), cfg)
				if err != nil {
					t.Fatal(err)
				}
				if paths := report.Unaffected(); len(paths) > 0 && tier.Has(tier.Long) {
					t.Errorf("no change has affected %q: add one to test/watchcheck", paths)
				}
			})
		})
	}
}

// watchedNodes starts a cluster, and returns a follower, a client node and the leader. The short form has only the client
// node, which relays most routes to a server.
func watchedNodes(t *testing.T) []watchcheck.Node {
	issue := ownCA(t)
	c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
		secured(issue)(cfg)
		withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
	}})
	web := c.clientOn(&view{net: c.net, node: "web"}, "web", "a", withACLBlock(node.ACLConfig{}), func(cfg *node.Config) {
		cfg.Security = issue(clientNodeRole, "web")
		cfg.HTTPSAddress = "127.0.0.1:0"
	})
	for _, name := range []string{"a", "b", "c", "web"} {
		c.awaitResponse(web, "/v1/health/node/"+name+asRoot, `"passing"`)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: c.dial, MaxIdleConnsPerHost: 200}}
	t.Cleanup(client.CloseIdleConnections)
	nodes := []watchcheck.Node{
		{Name: "a follower", URL: "http://" + c.Node(c.Follower("default")).HTTPAddr(), Client: client},
		{Name: "a client node", URL: "http://" + web.HTTPAddr(), Client: client},
		{Name: "the leader", URL: "http://" + c.Node(c.Leader("default")).HTTPAddr(), Client: client},
	}
	if !tier.Has(tier.Long) {
		return nodes[1:2]
	}
	// After 30 to 120 s, the client node moves to the server that it prefers. That server does not remember the responses of the
	// previous one, so a query may then return early.
	time.Sleep(2*time.Minute + time.Second)
	return nodes
}

// The setting is stored in the partition "default", and applies to the others too.
func TestUnchangedWriteKeepsIndex(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Stores: 2})
		c.awaitLevel("a", kv.LatestLevel())
		c.Leader("p2")
		last := map[string]string{}
		for _, value := range []string{"null", `"false"`, `"true"`} {
			a := c.Node("a")
			c.expectResponse(a, "PUT /v1/operator/settings", `{"settings": {"kv.keep_unchanged_index": `+value+`}}`, http.StatusOK, "")
			for _, path := range []string{"/v1/kv/k", "/v1/kv/k?partition=p2"} {
				c.expectResponse(a, "PUT "+path, "same", http.StatusOK, "true")
				before := c.read(a, path).body
				c.expectResponse(a, "PUT "+path, "same", http.StatusOK, "true")
				last[path] = c.read(a, path).body
				if (last[path] == before) == (value == `"false"`) {
					t.Errorf("%s with the setting %s: %s became %s", path, value, before, last[path])
				}
			}
		}
		c.Kill("a")
		a := c.Start("a")
		for path, want := range last { // each write is replayed as it was applied
			c.awaitResponse(a, path, want)
		}
	})
}

// A check-and-set of an unchanged value assigns a new index only on request, or for the Go client of the previous release.
func TestNewIndexWithCAS(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		for _, n := range watchedNodes(t) {
			for name, tc := range map[string]struct {
				header     http.Header
				asks, want bool
			}{
				"the Go client":                {nil, true, true},
				"the Go client behind a proxy": {http.Header{"User-Agent": {"proxy"}, "Accept-Encoding": {"identity"}}, true, true},
				"the previous Go client":       {nil, false, true},
				"no User-Agent":                {http.Header{"User-Agent": {""}}, false, false}, // a client node must not add its own
				"a program with an encoding":   {http.Header{"Accept-Encoding": {"identity"}}, false, false},
				"a program with Accept":        {http.Header{"Accept": {"*/*"}}, false, false},
				"a program with Content-Type":  {http.Header{"Content-Type": {"text/plain"}}, false, false},
			} {
				client, err := api.New(api.Config{
					Addresses: []string{n.URL}, DialContext: n.Client.Transport.(*http.Transport).DialContext, Header: tc.header,
					Authorize: func(r *http.Request) {
						r.Header.Set("X-Consul-Token", "root")
						if query := r.URL.Query(); !tc.asks {
							query.Del("new-index")
							r.URL.RawQuery = query.Encode()
						}
					},
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(client.Close)
				client.AuthorizeAll()
				key := n.Name + "/" + name
				created := indexAfterCAS(t, client, key, 0)
				if next := indexAfterCAS(t, client, key, created); (next > created) != tc.want {
					t.Errorf("%s at %s: the index %d became %d", name, n.Name, created, next)
				}
			}
		}
	})
}

func indexAfterCAS(t *testing.T, client *api.Client, key string, index uint64) uint64 {
	t.Helper()
	written, err := client.CAS(t.Context(), key, []byte("same"), index, api.Write{})
	if !written {
		t.Fatalf("%s was not written: %v", key, err)
	}
	pair, _, err := client.Get(t.Context(), key, api.Read{})
	if err != nil {
		t.Fatal(err)
	}
	return pair.ModifyIndex
}

// A follower that lacks a change of permissions forwards lists to the leader.
func TestForwardedListsUseCurrentRules(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
		leader := c.Node(c.Leader("default"))
		name := c.Follower("default")
		follower := c.Node(name)
		accessor := c.createAppToken(leader, `key_prefix "" { policy = "read" } session_prefix "" { policy = "read" }`)
		c.Put("a", "app/marker/k", "")
		c.apply("a", kv.NewSession(&kv.Session{ID: clusterID, Name: "marker", Node: "a"}))
		for _, path := range []string{"/v1/kv/app/?recurse", "/v1/kv/app/?keys&separator=/", "/v1/session/list?"} {
			for _, policy := range []string{"", `{"Name": "app"}`} {
				time.Sleep(time.Second) // virtual
				c.Data(name).Freeze()
				time.AfterFunc(300*time.Millisecond, c.Data(name).Thaw)
				c.expectResponse(leader, "PUT /v1/acl/token/"+accessor+asRoot, `{"Policies": [`+policy+`]}`, http.StatusOK, "")
				r := c.read(follower, path+"&token="+appToken)
				if r.index() == "" || strings.Contains(r.body, "marker") != (policy != "") {
					t.Errorf("%s with the policies [%s]: %+v", path, policy, r)
				}
			}
		}
	})
}
