// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// client starts a client node that joins the cluster through one server, named by the second argument.
func (c *Cluster) client(name, knows string) *node.Client {
	c.tb.Helper()
	return c.clientOn(&view{net: c.net, node: name}, name, knows)
}

func (c *Cluster) clientOn(network node.Network, name, knows string, configure ...func(*node.Config)) *node.Client {
	c.tb.Helper()
	port := c.net.freePorts(c.tb, 1)[0]
	c.net.mu.Lock()
	c.net.names[net.JoinHostPort("127.0.0.1", strconv.Itoa(port))] = name
	c.net.mu.Unlock()
	cfg := node.Config{
		Node: name, NodeID: "node-" + name, BindAddress: "127.0.0.1", ServerPort: port, HTTPAddress: "127.0.0.1:0", Version: "test",
		Network: network, ListenHTTP: c.net.listenHTTP, Logger: c.logger(name), Gossip: &node.Gossip{Probe: c.probe(), Join: []string{c.address(knows)}},
	}
	for _, change := range configure {
		change(&cfg)
	}
	cl, err := node.StartClient(cfg, c.tb.TempDir())
	if err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Cleanup(func() { c.stopClient(cl) })
	return cl
}

func (c *Cluster) stopClient(cl *node.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := cl.Shutdown(ctx); err != nil {
		c.tb.Error(err)
	}
}

func (c *Cluster) address(name string) string {
	for _, s := range c.servers {
		if s.Name == name {
			return s.Address
		}
	}
	c.tb.Fatalf("no server %s", name)
	return ""
}

// health returns the status of a node's serfHealth check, or "" if the node is not in the catalog.
func (c *Cluster) health(cl *node.Client, name string) string {
	c.tb.Helper()
	_, text := c.request(cl, http.MethodGet, "/v1/health/node/"+name, "")
	var checks []struct{ Status string }
	if err := json.Unmarshal([]byte(text), &checks); err != nil || len(checks) == 0 {
		return ""
	}
	return checks[0].Status
}

// A client node keeps serving the cluster's API while servers fail and restart.
func TestClientNode(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		cl := c.client("web", "a")
		if status, text := c.request(cl, http.MethodPut, "/v1/kv/k", "v"); status != http.StatusOK || text != "true" {
			t.Fatalf("%d %s", status, text)
		}
		c.awaitMembers("b", "a:alive b:alive c:alive web:alive")

		// Every check-and-set is applied exactly once, even if the leader is killed while it is in flight.
		writes := 300
		index := "0"
		for i := range writes {
			if i%100 == 50 {
				leader := c.Leader("default")
				killed := make(chan struct{})
				go func() { defer close(killed); c.Kill(leader) }()
				status, text := c.request(cl, http.MethodPut, "/v1/kv/n?cas="+index, strconv.Itoa(i))
				if status != http.StatusOK || text != "true" {
					t.Errorf("write %d while %s is killed: %d %s", i, leader, status, text)
				}
				<-killed
				c.Start(leader)
			} else if status, text := c.request(cl, http.MethodPut, "/v1/kv/n?cas="+index, strconv.Itoa(i)); status != http.StatusOK || text != "true" {
				t.Fatalf("write %d: %d %s", i, status, text)
			}
			_, text := c.request(cl, http.MethodGet, "/v1/kv/n", "")
			var entries []struct{ ModifyIndex uint64 }
			if err := json.Unmarshal([]byte(text), &entries); err != nil || len(entries) != 1 {
				t.Fatalf("%s: %v", text, err)
			}
			index = strconv.FormatUint(entries[0].ModifyIndex, 10)
		}

		// The client node is in the catalog, and sessions created through it belong to it.
		Eventually(t, "the client in the catalog", func() error {
			if got := c.health(cl, "web"); got != "passing" {
				return fmt.Errorf("serfHealth is %q", got)
			}
			return nil
		})
		_, text := c.request(cl, http.MethodPut, "/v1/session/create", `{"Name": "s"}`)
		var session struct{ ID string }
		if err := json.Unmarshal([]byte(text), &session); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if _, text := c.request(cl, http.MethodGet, "/v1/session/info/"+session.ID, ""); !strings.Contains(text, `"Node":"web"`) {
			t.Errorf("the session is %s", text)
		}
		if _, text := c.request(cl, http.MethodGet, "/v1/agent/self", ""); !strings.Contains(text, `"NodeName":"web"`) || !strings.Contains(text, `"Server":false`) {
			t.Errorf("/v1/agent/self returned %s", text)
		}
	})
}

// A client node that fails stays in the catalog with a critical check. A client node that leaves is removed.
func TestClientNodesFailAndLeave(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		fails, leaves, stays := c.client("fails", "a"), c.client("leaves", "b"), c.client("stays", "c")
		c.awaitMembers("a", "a:alive b:alive c:alive fails:alive leaves:alive stays:alive")
		await := func(name, wanted string) {
			t.Helper()
			Eventually(t, fmt.Sprintf("serfHealth of %s to be %q", name, wanted), func() error {
				if got := c.health(stays, name); got != wanted {
					return fmt.Errorf("got %q", got)
				}
				return nil
			})
		}
		await("fails", "passing")
		await("leaves", "passing")
		c.stopClient(fails)
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		if err := leaves.Leave(ctx); err != nil {
			t.Error(err)
		}
		c.stopClient(leaves)
		await("fails", "critical")
		await("leaves", "")
	})
}

// A client node that is misconfigured with the address of another cluster must not join it or serve its keys.
func TestClientOfAnotherCluster(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping, Servers: 1})
		port := c.net.freePorts(t, 1)[0]
		cl, err := node.StartClient(node.Config{
			Node: "web", Cluster: "other", BindAddress: "127.0.0.1", ServerPort: port, HTTPAddress: "127.0.0.1:0", RetryWindow: 100 * time.Millisecond,
			Network: c.net.base, ListenHTTP: c.net.listenHTTP, Gossip: &node.Gossip{Join: []string{c.address("a")}},
		}, "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.stopClient(cl)
		if _, err := node.StartClient(node.Config{Node: "web"}, ""); !errors.Is(err, node.ErrConfig) {
			t.Errorf("starting a client node without a join address: got %v, want ErrConfig", err)
		}
		if status, text := c.request(cl, http.MethodGet, "/v1/kv/k", ""); status == http.StatusOK {
			t.Errorf("the client node serves another cluster's keys: %d %s", status, text)
		}
		if got := cl.Gossip(); got != nil {
			t.Errorf("the client node joined another cluster's gossip pool: %v", got.Members())
		}
	})
}

// probe returns the servers' gossip probe interval, or 0 if it is not configured.
func (c *Cluster) probe() time.Duration {
	cfg := node.Config{}
	if c.opts.Configure != nil {
		c.opts.Configure(&cfg)
	}
	if cfg.Gossip == nil {
		return 0
	}
	return cfg.Gossip.Probe
}
