// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// limitedTo configures gossiping servers with limits, which a test may change before a restart.
func limitedTo(limits *node.Limits) func(*node.Config) {
	return func(cfg *node.Config) {
		gossiping(cfg)
		cfg.Limits = *limits
	}
}

// problemOf returns a node's problem of the given kind, or the zero value.
func problemOf(n *node.Node, kind string) api.Problem {
	all := n.Stores().Problems
	if i := slices.IndexFunc(all, func(p api.Problem) bool { return p.Kind == kind }); i >= 0 {
		return all[i]
	}
	return api.Problem{}
}

// Endless new keys reach the quota, and endless sessions or services the end of their reserve, on every path to the leader.
func TestDataQuota(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	padding := strings.Repeat("x", 10_000)
	for name, grow := range map[string]func(i int) (request, body string){
		"keys": func(i int) (string, string) { return fmt.Sprint("/v1/kv/fill/", i), padding },
		"sessions": func(int) (string, string) {
			return "/v1/session/create", `{"Node": "web", "NodeChecks": [], "Name": "` + padding + `"}`
		},
		"services": func(i int) (string, string) {
			return "/v1/catalog/register", fmt.Sprintf(`{"Node": "n", "Address": "10.0.0.1", "Service": {"Service": "s%d", "Tags": [%q]}}`, i, padding)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: limitedTo(&node.Limits{DataQuota: 1 << 20})})
				leader, follower, client := c.Node(c.Leader("default")), c.Node(c.Follower("default")), c.client("web", "a")
				c.awaitResponse(leader, "/v1/health/state/passing", `"web"`)
				for _, key := range []string{"ballast", "ballast2"} {
					c.expectResponse(leader, "PUT /v1/kv/"+key, strings.Repeat(padding, 40), http.StatusOK, "true")
				}
				session, _, _ := strings.Cut(strings.TrimPrefix(c.expectResponse(leader, "PUT /v1/session/create", `{"TTL": "1h"}`, http.StatusOK, "ID"), `{"ID":"`), `"`)

				warned, i := false, 0
				for ; !problemOf(leader, "data_quota").Failing; i++ {
					if warned = warned || problemOf(leader, "data_quota").What != ""; i > 32 {
						t.Fatal("the quota is not reached")
					}
					path, body := grow(i)
					c.expectResponse(leader, "PUT "+path, body, http.StatusOK, "")
				}
				if !warned {
					t.Error("the status had no warning before the quota was reached")
				}
				path, body := grow(i)
				for last := i + 64; name != "keys" && i < last; path, body = grow(i) {
					if status, _ := c.request(leader, http.MethodPut, path, body); status != http.StatusOK {
						break
					}
					i++
				}
				for _, at := range []interface{ HTTPAddr() string }{leader, follower, client} {
					c.expectResponse(at, "PUT "+path, body, http.StatusInsufficientStorage, "raise limits.data_quota")
					c.expectResponse(at, "GET /v1/kv/ballast?raw", "", http.StatusOK, padding)
					c.expectResponse(at, "PUT /v1/session/renew/"+session, "", http.StatusOK, session)
				}
				c.expectResponse(client, "DELETE /v1/kv/ballast?recurse", "", http.StatusOK, "true")
				c.expectResponse(client, "PUT "+path, body, http.StatusOK, "")
			})
		})
	}
}

// Once the quota and the catalog's reserve are used up, a node refuses new services and changes that enlarge a service.
// Checks that are already in the catalog are still updated.
func TestLocalServicesAtTheQuota(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: limitedTo(&node.Limits{DataQuota: 64 << 10})})
		server := c.Node(c.Leader("default"))
		nodes := map[string]interface{ HTTPAddr() string }{"a": server, "web": c.client("web", "a")}
		const register, existing = "PUT /v1/agent/service/register", `{"Name": "z", "Check": {"TTL": "1h", "Status": "passing"}`
		for name, at := range nodes {
			c.expectResponse(at, register, existing+"}", http.StatusOK, "")
			c.awaitResponse(server, "/v1/health/node/"+name, "service:z")
		}
		c.Put("a", "ballast", strings.Repeat("x", 64<<10))
		tag := strings.Repeat("x", 40<<10)
		for i := range 32 {
			c.request(server, http.MethodPut, "/v1/catalog/register", fmt.Sprintf(`{"Node": "n%d", "Address": "10.0.0.1", "Service": {"Service": "s", "Tags": [%q]}}`, i, tag))
		}
		refused := `{"Name": "refused", "Tags": ["` + tag + `"]}`
		for name, at := range nodes {
			c.expectResponse(at, register, existing+`, "Tags": ["larger", "`+tag+`"]}`, http.StatusInsufficientStorage, "limits.data_quota")
			c.expectResponse(at, "PUT /v1/agent/check/fail/service:z?note=down", "", http.StatusOK, "")
			c.awaitResponse(server, "/v1/health/node/"+name, `"down"`)
			c.expectResponse(at, register, refused, http.StatusInsufficientStorage, "limits.data_quota")
			if kept := c.expectResponse(at, "GET /v1/agent/services", "", http.StatusOK, `"z"`); strings.Contains(kept, "refused") || strings.Contains(kept, "larger") {
				t.Errorf("%s has kept what was refused: %s", name, kept)
			}
		}
		c.expectResponse(server, "DELETE /v1/kv/ballast", "", http.StatusOK, "true")
		for i := range 32 {
			c.expectResponse(server, "PUT /v1/catalog/deregister", fmt.Sprintf(`{"Node": "n%d"}`, i), http.StatusOK, "")
		}
		for _, at := range nodes {
			c.expectResponse(at, register, `{"Name": "refused"}`, http.StatusOK, "")
		}
	})
}

// A store above its quota opens, and restores its own snapshots.
func TestStoreAboveItsQuota(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		var limits node.Limits
		c := New(t, Options{Servers: 1, Configure: limitedTo(&limits)})
		c.awaitLevel(c.Leader("default"), kv.LatestLevel())
		value := strings.Repeat("v", 400_000)
		c.Put("a", "k", value)
		small := c.expectResponse(c.Node("a"), "GET /v1/snapshot", "", http.StatusOK, "")
		for i := range 4 {
			c.Put("a", fmt.Sprint("k", i), value)
		}
		large := c.expectResponse(c.Node("a"), "GET /v1/snapshot", "", http.StatusOK, "")
		c.Stop("a")
		limits.DataQuota = 600_000
		n := c.Start("a")
		c.Leader("default")

		c.expectResponse(n, "GET /v1/kv/k3?raw", "", http.StatusOK, value)
		if _, err := n.Apply(t.Context(), "", kv.Command{Op: kv.OpPut, Key: "new"}); !errors.Is(err, node.ErrQuota) {
			t.Errorf("a new key: %v", err)
		}
		c.expectResponse(n, "PUT /v1/snapshot", large, http.StatusOK, "")
		c.expectResponse(n, "PUT /v1/snapshot", small, http.StatusOK, "")
		c.Put("a", "new", "v")
	})
}

// A client with many large writes delays another client only by its fair share of the writes, not by its whole backlog.
func TestWritesAreFair(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: gossiping})
		server, client := c.Node(c.Leader("default")), c.client("web", "a")
		c.awaitResponse(client, "/v1/health/state/passing", `"web"`)
		before, value := c.Put("a", "start", "").Index, strings.Repeat("v", 500_000)

		c.Data("a").Freeze()
		var writers sync.WaitGroup
		put := func(at interface{ HTTPAddr() string }, key, value string) {
			writers.Go(func() {
				if status, text := c.request(at, http.MethodPut, "/v1/kv/"+key, value); status != http.StatusOK {
					t.Errorf("%s: %d %s", key, status, text)
				}
			})
			synctest.Sleep(5 * time.Millisecond) // virtual: the write is queued before the next
		}
		for range 16 {
			put(server, "flood", value)
		}
		put(client, "large", value)
		put(server, "small", "v")
		c.Thaw()
		writers.Wait()

		for key, want := range map[string]uint64{"small": 2, "large": 6} {
			pair, _, err := c.apiClientWithToken("", "a").Get(t.Context(), key, api.Read{})
			if err != nil || pair.ModifyIndex-before != want {
				t.Errorf("%s was write number %d, want %d: %v", key, pair.ModifyIndex-before, want, err)
			}
		}
	})
}

// A request whose body does not arrive gets 408 on every path, but a blocking query outlasts the timeout.
func TestBodyTimeout(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		limits := limitedTo(&node.Limits{BodyTimeout: time.Second})
		c := New(t, Options{Servers: 1, Configure: limits})
		server := c.Node(c.Leader("default"))
		client := c.clientOn(&view{net: c.net, node: "web"}, "web", "a", func(cfg *node.Config) { cfg.Limits.BodyTimeout = time.Second })
		for _, at := range []interface{ HTTPAddr() string }{server, client} {
			for _, path := range []string{"/v1/kv/k", "/v1/catalog/register"} {
				conn := c.connect(at.HTTPAddr())
				_, _ = fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n1234", path)
				_ = conn.SetReadDeadline(time.Now().Add(waitTimeout))
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					t.Fatal(err)
				}
				text, _ := io.ReadAll(resp.Body)
				if _ = resp.Body.Close(); resp.StatusCode != http.StatusRequestTimeout || !strings.Contains(string(text), "limits.http_body_timeout") {
					t.Errorf("%s: %d %s", path, resp.StatusCode, text)
				}
			}
			c.expectResponse(at, "GET /v1/kv/k?index=1000&wait=3s", "", http.StatusNotFound, "")
		}
	})
}

// Rates apply to relayed requests, and distinguish their client from the server's own.
func TestRateLimitThroughAClientNode(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: limitedTo(&node.Limits{Write: node.Rate{PerClient: 1}})})
		server, client := c.Node(c.Leader("default")), c.client("web", "a")
		c.expectResponse(client, "PUT /v1/kv/k", "1", http.StatusOK, "true")
		c.expectResponse(client, "PUT /v1/kv/k", "2", http.StatusTooManyRequests, "limits.request_limits.client_write_rate")
		c.expectResponse(server, "PUT /v1/kv/other", "3", http.StatusOK, "true")
		c.expectResponse(client, "GET /v1/kv/k?raw", "", http.StatusOK, "1")
		time.Sleep(time.Second) // virtual time; the value of Retry-After
		c.expectResponse(client, "PUT /v1/kv/k", "2", http.StatusOK, "true")
	})
}
