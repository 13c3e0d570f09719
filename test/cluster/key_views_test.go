// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// keyViewCluster returns a cluster with TLS and default deny, a client node, and the accessor of appToken.
func keyViewCluster(t *testing.T) (c *Cluster, web *node.Client, accessor string) {
	issue := ownCA(t)
	c = New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
		secured(issue)(cfg)
		withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
	}})
	accessor = c.createAppToken(c.Node(c.Leader("default")), `key_prefix "app/" { policy = "read" } key_prefix "app/secret/" { policy = "deny" }`)
	web = c.clientOn(&view{net: c.net, node: "web"}, "web", "a", func(cfg *node.Config) {
		cfg.Security = issue(clientNodeRole, "web")
		cfg.HTTPSAddress = "127.0.0.1:0"
	})
	for key, value := range map[string]string{"k": "1", "d/<a>": "", "d/b": strings.Repeat("long", 2000), "secret/k": "hidden"} {
		c.expectResponse(web, "PUT /v1/kv/app/"+key+"?flags=7&token=root", value, http.StatusOK, "true")
	}
	return c, web, accessor
}

func TestKeyViewsRespondLikeAServer(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, web, _ := keyViewCluster(t)
		leader := c.Node(c.Leader("default"))
		var session struct{ ID string }
		created := c.expectResponse(leader, "PUT /v1/session/create?token=root", `{"NodeChecks": []}`, http.StatusOK, "")
		if err := json.Unmarshal([]byte(created), &session); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(web, "PUT /v1/kv/app/lock?token=root&acquire="+session.ID, "", http.StatusOK, "true")
		c.awaitView(web, "/v1/kv/app/lock?index=1&token="+appToken, session.ID)
		compare := func(query string, viewed bool) {
			for _, token := range []string{"root", appToken, ""} {
				path := "/v1/kv/" + query + "&index=1&wait=1ms&token=" + token
				got := c.read(web, path)
				want := c.read(leader, path)
				answered := want.status == http.StatusOK || want.status == http.StatusNotFound
				if got.fromView() != (viewed && answered) {
					t.Errorf("%s: %+v", path, got)
				}
				for _, r := range []reading{got, want} {
					r.header.Del("X-Consul-Query-Backend")
					r.header.Del("Date")
				}
				if diff := cmp.Diff(want, got, cmp.AllowUnexported(reading{})); diff != "" {
					t.Errorf("%s differs from the server's response:\n%s", path, diff)
				}
			}
		}
		for _, name := range []string{"", "app/", "app/k", "app/K", "app/d", "app/d/b", "app/lock", "app/secret/k"} {
			for _, form := range []string{"", "raw", "pretty", "cached", "recurse", "recurse&pretty", "recurse&locked", "keys", "keys&separator=/"} {
				compare(name+"?"+form, true)
			}
		}
		for _, query := range []string{"app/k?consistent", "app/?recurse&limit=1", "app/?recurse&since=0", "app/k?partition=none", "app/k?index=x"} {
			compare(query, false)
		}
	})
}

// Watches of keys continue across the loss of each server, a restore and an outage, and end with their token.
func TestKeyViews(t *testing.T) {
	tier.Need(t, tier.Long) // it restarts every server twice
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const key, prefix = "/v1/kv/app/k?raw&token=" + appToken, "/v1/kv/app/?recurse&token=" + appToken
		c, web, accessor := keyViewCluster(t)
		watch := func(path string) <-chan reading {
			return c.watchAfter(web, path, c.awaitView(web, path+"&index=1", ""))
		}
		put := func(value string) { c.expectResponse(web, "PUT /v1/kv/app/k?token=root", value, http.StatusOK, "true") }
		archive := c.expectResponse(web, "GET /v1/snapshot?token=root", "", http.StatusOK, "")
		if c.read(web, key+"&stale").fromView() || web.Stores().Views != nil {
			t.Error("a read that does not block has created a view")
		}
		for _, name := range c.Names() {
			waiting := watch(key)
			c.Kill(name)
			time.Sleep(15 * time.Second) // virtual
			put(name)
			if r := <-waiting; !r.fromView() || r.body != name {
				t.Fatalf("after the loss of %s: %+v", name, r)
			}
			c.Start(name)
			for i := range 3 {
				put(fmt.Sprint("own", i))
				c.expectResponse(web, "GET "+key+"&index=1", "", http.StatusOK, fmt.Sprint("own", i))
			}
		}

		waiting := watch(prefix)
		c.expectResponse(web, "PUT /v1/snapshot?token=root", archive, http.StatusOK, "")
		restored := <-waiting
		if want := c.read(web, prefix+"&consistent"); restored.body != want.body || restored.index() != want.index() {
			t.Fatalf("after a restore: got %+v, want %+v", restored, want)
		}

		waiting = watch(key)
		for _, name := range c.Names() {
			c.Kill(name)
		}
		start := time.Now()
		if r := <-waiting; r.body != node.ErrNoLeader.Error() || time.Since(start) > 10*time.Second {
			t.Errorf("a watch without servers, after %v: %+v", time.Since(start), r)
		}
		time.Sleep(2 * time.Minute)
		for path, want := range map[string]string{key: "1", prefix: restored.body} {
			if r := c.read(web, path+"&stale"); r.body != want || r.header.Get("X-Consul-KnownLeader") != "false" {
				t.Errorf("without servers: %+v", r)
			}
			c.expectResponse(web, "GET "+path+"&max_stale=30s", "", http.StatusInternalServerError, "")
		}

		for _, name := range c.Names() {
			c.Start(name)
		}
		c.awaitView(web, key+"&index=1", "")
		waiting = watch(key + "&stale")
		c.expectResponse(web, "DELETE /v1/acl/token/"+accessor+"?token=root", "", http.StatusOK, "")
		put("later")
		if r := <-waiting; r.status != http.StatusForbidden || web.Stores().Views != nil {
			t.Errorf("the watch of a deleted token: %+v, with the views %+v", r, web.Stores().Views)
		}
	})
}

func TestKeyViewsShowInUsage(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.Put("a", "app/k", "1")
		c.awaitView(c.client("web", "a"), "/v1/kv/app/k?index=1&wait=1ms", "")
		c.awaitResponse(c.Node("a"), "/v1/agent/usage", `"watches":1`)
		if views := c.Node("a").Stores().Views; views == nil || views.Keys != 1 {
			t.Errorf("the server's status has %+v", views)
		}
	})
}

// A muteNetwork can drop all that a node sends, without an error.
type muteNetwork struct {
	node.Network
	muted atomic.Bool
}

func (n *muteNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	raw, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return muteConn{raw, &n.muted}, nil
}

type muteConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c muteConn) Write(b []byte) (int, error) {
	if c.muted.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// A single watch sends nothing while it waits, and its server's keep-alives still arrive. The first case fails if a view rests
// longer although it is watched, and the second if the relay then accepts keep-alives.
func TestCutOffIdleWatchFailsInTime(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]string{"from a view": "", "relayed": "&consistent"} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{} }})
				c.Put("a", "lock", "")
				for phase := range 4 {
					name := fmt.Sprint("web", phase)
					network := &muteNetwork{Network: &view{net: c.net, node: name}}
					web := c.clientOn(network, name, "a")
					index := c.awaitView(web, "/v1/kv/lock?index=1&wait=1ms", "lock").index()
					quiet := 3*time.Second + time.Duration(phase)*1300*time.Millisecond
					cut := time.Now().Add(quiet)
					time.AfterFunc(quiet, func() { network.muted.Store(true) })
					r := c.read(web, "/v1/kv/lock?wait=1m&index="+index+mode)
					if took := time.Since(cut); r.body != node.ErrNoLeader.Error() || took > 10*time.Second {
						t.Errorf("cut after %v: %q after %v", quiet, r.body, took)
					}
					c.stopClient(web)
				}
			})
		})
	}
}

// The holder of a lock learns of a silent partition within 10 seconds, whenever its wait ends and the node has last sent a ping.
func TestCutOffWatchesFailInTime(t *testing.T) {
	tier.Need(t, tier.Long) // it starts eleven client nodes
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{} }})
		c.Put("a", "lock", "")
		for phase := range 11 {
			name := fmt.Sprint("web", phase)
			network := &muteNetwork{Network: &view{net: c.net, node: name}}
			web := c.clientOn(network, name, "a")
			index := c.awaitView(web, "/v1/kv/lock?index=1&wait=1ms", "lock").index()
			quiet := 5*time.Second + time.Duration(phase)*470*time.Millisecond
			cut := time.Now().Add(quiet)
			var watches sync.WaitGroup
			for rest := 100 * time.Millisecond; rest < 12*time.Second; rest += 500 * time.Millisecond {
				watches.Go(func() {
					r := c.read(web, fmt.Sprintf("/v1/kv/lock?index=%s&wait=%v", index, quiet+rest))
					if took := time.Since(cut); r.body != node.ErrNoLeader.Error() || took > 10*time.Second {
						t.Errorf("cut after %v, with %v left to wait: %q after %v", quiet, rest, r.body, took)
					}
				})
			}
			time.Sleep(quiet) // virtual
			network.muted.Store(true)
			watches.Wait()
			c.stopClient(web)
		}
	})
}
