// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// lossyNetwork loses the response to the first attempt of every write that a client node forwards.
type lossyNetwork struct {
	node.Network
}

// Dial implements node.Network.
func (n *lossyNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &lossyConn{Conn: conn}, nil
}

type lossyConn struct {
	net.Conn
	lose    atomic.Bool
	sniffer sniffer
}

// Write implements net.Conn.
func (c *lossyConn) Write(b []byte) (int, error) {
	for _, request := range c.sniffer.requests(b) {
		isRead := strings.HasPrefix(request, "GET ") || strings.HasPrefix(request, "HEAD ")
		if !isRead && !strings.Contains(request, "Holdfast-Retry") {
			c.lose.Store(true)
		}
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.lose.Load() {
		time.Sleep(100 * time.Millisecond) // virtual; this may be the response to a probe, ahead of that to the write
		return 0, errCut
	}
	return n, err
}

const outcomeUnknown = "the outcome of the write is unknown"

func TestClientRetryGetsFirstResult(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{} }})
		network := &lossyNetwork{Network: c.net.base}
		cl := c.clientOn(network, "web", "a")
		c.awaitResponse(cl, "/v1/health/node/web", "passing")
		create := func(request, body string) (o struct{ ID, AccessorID, SecretID, CreateTime string }) {
			t.Helper()
			if err := json.Unmarshal([]byte(c.expectResponse(cl, request, body, 200, "")), &o); err != nil {
				t.Fatal(err)
			}
			if o.SecretID != "" {
				c.expectResponse(cl, "GET /v1/acl/token/self?token="+o.SecretID, "", 200, o.CreateTime)
			}
			return o
		}
		c.expectResponse(cl, "PUT /v1/operator/settings", `{"settings": {"acl.enabled": "true", "acl.default_policy": "deny"}}`, 500, outcomeUnknown) // the retry needs a token
		root := "?token=" + create("PUT /v1/acl/bootstrap", "").SecretID
		c.expectResponse(c.Node("a"), "PUT /v1/acl/bootstrap", "", 403, "no longer allowed")

		policy := create("PUT /v1/acl/policy"+root, `{"Name": "p"}`)
		create("PUT /v1/acl/policy/"+policy.ID+root, `{"Name": "p", "Rules": "acl = \"write\""}`)
		c.expectResponse(cl, "PUT /v1/acl/policy"+root, `{"Name": "p"}`, 500, `Invalid Policy`)
		role := create("PUT /v1/acl/role"+root, `{"Name": "r", "Policies": [{"Name": "p"}]}`)
		token := create("PUT /v1/acl/token"+root, `{"ExpirationTTL": "1h", "Roles": [{"ID": "`+role.ID+`"}]}`)
		create("PUT /v1/acl/token/"+token.AccessorID+"/clone"+root, "")
		c.expectResponse(cl, "PUT /v1/acl/token/"+token.AccessorID+"?token="+token.SecretID, "{}", 500, outcomeUnknown) // the token removes its own role
		c.expectResponse(cl, "DELETE /v1/acl/token/"+token.AccessorID+root, "", 200, "true")
		c.expectResponse(c.Node("a"), "DELETE /v1/acl/token/"+token.AccessorID+root, "", 404, "")

		session := create("PUT /v1/session/create"+root, `{"NodeChecks": []}`)
		c.expectResponse(cl, "PUT /v1/kv/lock"+root+"&acquire="+session.ID, "", 200, "true")
		c.expectResponse(cl, "PUT /v1/kv/lock"+root+"&release="+session.ID, "", 200, "true")
		c.expectResponse(cl, "PUT /v1/kv/k"+root+"&cas=0", "", 200, "true")
		c.expectResponse(cl, "PUT /v1/txn"+root, `[{"KV": {"Verb": "cas", "Key": "k", "Index": 0}}]`, 409, "Errors")
		c.expectResponse(cl, "PUT /v1/txn"+root, `[{"KV": {"Verb": "get", "Key": "missing"}}]`, 409, "Errors")

		query := create("POST /v1/query"+root, `{"Name": "q", "Service": {"Service": "web"}}`)
		c.expectResponse(cl, "PUT /v1/query/"+query.ID+root, `{"Name": "q", "Service": {"Service": "db"}}`, 200, "")
		c.expectResponse(cl, "DELETE /v1/query/"+query.ID+root, "", 200, "")
		c.expectResponse(cl, "GET /v1/query"+root, "", 200, "[]")
	})
}

func TestClientToOtherDatacenter(t *testing.T) {
	t.Parallel() // in real time: other datacenters are always dialed by TCP
	west := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
		gossiping(cfg)
		cfg.Datacenter = "west"
	}})
	c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
		gossiping(cfg)
		cfg.Datacenters = []node.Datacenter{{Name: "west", Addresses: []string{west.Node("a").HTTPAddr()}}}
	}})
	west.Leader("default")
	c.expectResponse(c.client("web", "a"), "PUT /v1/event/fire/deploy?dc=west", "", 200, "deploy")
	west.awaitResponse(west.Node("a"), "/v1/event/list", "deploy")

	// The other cluster would not recognize a retry, and would report this successful write as a conflict.
	c.expectResponse(c.clientOn(&lossyNetwork{Network: c.net.base}, "lossy", "a"), "PUT /v1/kv/k?cas=0&dc=west", "", 500, outcomeUnknown)
}

func TestClientIgnoresAbandonedServers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: patient})
		c.replicate("old", "a", "b", "c")
		c.killAll("a", "b", "c")
		c.putPeers("a", c.peers("a"))
		c.Start("a")
		c.Put("a", "k", "recovered")
		cl := c.clientOn(c.net.base, "web", "a", func(cfg *node.Config) {
			cfg.Gossip.Join, cfg.RetryWindow = append(cfg.Gossip.Join, c.address("b")), 3*time.Second
		})
		c.awaitResponse(cl, "/v1/kv/k?raw", "recovered")
		c.Kill("a")
		c.Start("b")
		c.Start("c")
		c.wantValue("b", "old")
		c.expectResponse(cl, "GET /v1/kv/k?raw", "", 500, "No cluster leader")
	})
}
