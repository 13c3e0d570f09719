// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A rebootable is a client node that keeps its address and its directory across restarts.
type rebootable struct {
	*node.Client
	c   *Cluster
	cfg node.Config
	dir string
}

// rebootableClient starts a client node that lists one server, and waits until it has saved the others.
func (c *Cluster) rebootableClient(name, knows string) *rebootable {
	c.tb.Helper()
	port := c.net.freePorts(c.tb, 1)[0]
	c.net.mu.Lock()
	c.net.names[net.JoinHostPort("127.0.0.1", strconv.Itoa(port))] = name
	c.net.mu.Unlock()
	r := &rebootable{c: c, dir: c.tb.TempDir(), cfg: node.Config{
		Node: name, NodeID: "node-" + name, BindAddress: "127.0.0.1", ServerPort: port, HTTPAddress: "127.0.0.1:0", Version: "test",
		Network: &view{net: c.net, node: name}, ListenHTTP: c.net.listenHTTP, Logger: c.logger(name),
		Gossip: &node.Gossip{Probe: c.probe(), Join: []string{c.address(knows)}},
	}}
	r.reboot()
	c.tb.Cleanup(func() { c.stopClient(r.Client) })
	Eventually(c.tb, "the saved servers", func() error {
		_, err := os.Stat(filepath.Join(r.dir, "known-cluster.json"))
		return err
	})
	return r
}

func (r *rebootable) reboot() {
	r.c.tb.Helper()
	if r.Client != nil {
		r.c.stopClient(r.Client)
	}
	var err error
	if r.Client, err = node.StartClient(r.cfg, r.dir); err != nil {
		r.c.tb.Fatal(err)
	}
}

// rebuild replaces the named servers by empty ones at the same addresses, which form a new cluster.
func (c *Cluster) rebuild(names ...string) {
	c.tb.Helper()
	c.rebuildAs("5f1d3c52-0000-4000-8000-000000000002", names...)
}

// rebuildAs is rebuild with the ID of the new cluster.
func (c *Cluster) rebuildAs(id string, names ...string) {
	c.tb.Helper()
	c.killAll(names...)
	c.startEmpty(id, names...)
}

// startEmpty starts stopped servers without data, as a cluster with an ID.
func (c *Cluster) startEmpty(id string, names ...string) {
	c.tb.Helper()
	c.id, c.dir = id, storeDir(c.tb)
	var servers []node.Server
	for _, name := range names {
		servers = append(servers, node.Server{Name: name, Address: c.address(name), Voter: true})
	}
	for _, name := range names {
		c.prepare(name, c.Config(name).ServerPort)
		c.Config(name).Servers = servers
		c.Start(name)
	}
	c.Put(names[0], "k", "new")
}

// The only server that a client node lists is down, or has started a second cluster, when the node reboots. The test fails if the
// node does not remember its servers, or its cluster.
func TestClientStaysWithItsCluster(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*Cluster){
		"the server is down": func(c *Cluster) { c.Kill("a") },
		"the server has no data": func(c *Cluster) {
			c.Kill("a")
			c.Isolate("a", true) // the leader's call would stop the second cluster
			c.startEmpty("5f1d3c52-0000-4000-8000-000000000002", "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: gossiping})
				c.Put("b", "k", "old")
				client := c.rebootableClient("k", "a")
				if err := client.Leave(t.Context()); err != nil { // as on SIGTERM, which makes gossip forget its members
					t.Fatal(err)
				}
				lose(c)
				client.reboot()
				c.awaitResponse(client, "/v1/kv/k?raw", "old")
				c.expectResponse(client, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
				c.awaitResponse(c.Node("b"), "/v1/health/service/web?passing", `"Node":"k"`)
			})
		})
	}
}

// An operator who points a client node at other servers moves it, although its former cluster still runs.
func TestClientFollowsItsConfiguration(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 4, Configure: gossiping})
		c.Put("a", "k", "old")
		c.Kill("d")
		Eventually(t, "the removal", func() error { return c.apiClientWithToken("", c.Leader("default")).RemoveServer(t.Context(), "", "d") })
		client := c.rebootableClient("k", "a")
		client.cfg.Gossip.Join = []string{c.address("d")}
		client.reboot()
		c.awaitResponse(client, "/v1/kv/k?raw", "old") // the other cluster does not run yet
		c.rebuild("d")
		client.reboot()
		c.awaitResponse(client, "/v1/kv/k?raw", "new")
	})
}

// A running client node says that its views are outdated while it has no server, and stops for a restart once the servers were
// rebuilt. It then registers its services there. The test fails without watchForRebuild.
func TestClientFollowsARebuiltCluster(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		client := c.rebootableClient("k", "a")
		c.expectResponse(client, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
		c.awaitView(client.Client, "/v1/health/service/web?cached", `"Node":"k"`)

		c.killAll(c.Names()...)
		Eventually(t, "the report of outdated views", func() error {
			if problems := fmt.Sprint(client.Stores().Problems); !strings.Contains(problems, "outdated views") {
				return errors.New(problems)
			}
			return nil
		})
		c.rebuild(c.Names()...)
		c.awaitRestart(client)
		known, err := os.ReadFile(filepath.Join(client.dir, "known-cluster.json"))
		if id := c.Node("b").Stores().ClusterID; err != nil || !strings.Contains(string(known), id) {
			t.Errorf("the next start would wait for the former cluster again, not for %s: %s (%v)", id, known, err)
		}
		client.reboot()
		c.awaitResponse(client, "/v1/kv/k?raw", "new")
		c.awaitResponse(c.Node("b"), "/v1/health/service/web?passing", `"Node":"k"`)
		c.awaitMove(client, "b", "has taken the place")
	})
}

// awaitProblem waits for a problem of a kind whose texts match a pattern.
func (c *Cluster) awaitProblem(of interface{ Stores() api.NodeStores }, kind health.Kind, pattern string) {
	c.tb.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	Eventually(c.tb, "the problem "+string(kind), func() error {
		problems := of.Stores().Problems
		if !slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Kind == string(kind) && matches(p.String()) }) {
			return fmt.Errorf("none matches %s: %v", pattern, problems)
		}
		return nil
	})
}

// awaitMove waits until a client node's status has its move from the first cluster and the reason, and the timeline of a server too.
func (c *Cluster) awaitMove(client *rebootable, server, because string) {
	c.tb.Helper()
	c.awaitProblem(client, health.ChangedCluster, because)
	c.awaitResponse(c.Node(server), api.TimelinePath, "the node moved here from the cluster with the ID")
}

// beside returns a cluster of a, b and c, with the key k = "old", and a client node that also lists the free address of d.
func beside(t *testing.T) (*Cluster, *rebootable) {
	c := New(t, Options{Servers: 4, Configure: gossiping})
	c.Put("a", "k", "old")
	c.Kill("d")
	Eventually(t, "the removal", func() error { return c.apiClientWithToken("", c.Leader("default")).RemoveServer(t.Context(), "", "d") })
	client := c.rebootableClient("k", "a")
	client.cfg.Gossip.Join = []string{c.address("a"), c.address("d")}
	client.reboot()
	c.awaitResponse(client, "/v1/kv/k?raw", "old")
	return c, client
}

// A neighbour at one listed address is not followed, however long the outage lasts, nor after a restart or a plain join. The
// command in the node's status moves it, and the move outlasts the return of its former cluster.
func TestClientMovesOnlyByCommand(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, client := beside(t)
		c.rebuild("d")
		c.killAll("a", "b", "c")
		join := "PUT /v1/agent/join/" + c.address("d")
		for range 2 {
			time.Sleep(2 * time.Minute)
			c.awaitProblem(client, health.OtherCluster, "holdfast join -other-cluster "+c.address("d"))
			c.expectResponse(client, join, "", http.StatusConflict, "holdfast join -other-cluster")
			client.reboot()
		}
		c.expectResponse(c.Node("d"), join+"?other-cluster", "", http.StatusBadRequest, "only a client node")
		c.expectResponse(client, join+"?other-cluster", "", http.StatusOK, "")
		c.awaitRestart(client)
		for _, name := range []string{"a", "b", "c"} {
			c.Start(name)
		}
		client.reboot()
		c.awaitResponse(client, "/v1/kv/k?raw", "new")
		c.awaitMove(client, "d", "an operator")
	})
}

// Not even an operator moves a node to another datacenter. The node has no datacenter in its configuration, so the test fails
// unless it remembers that of its cluster.
func TestClientNeverChangesItsDatacenter(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, client := beside(t)
		c.rebuild("d")
		c.Stop("d")
		c.Config("d").Datacenter = "staging"
		c.Start("d")
		c.killAll("a", "b", "c")
		client.reboot()
		c.awaitProblem(client, health.OtherCluster, `in the datacenter "staging"`)
		c.expectResponse(client, "PUT /v1/agent/join/"+c.address("d")+"?other-cluster", "", http.StatusConflict, `"staging"`)
	})
}

// A client node follows the restore of its cluster's backup, although that has none of its servers' names or addresses.
func TestClientFollowsARestore(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, client := beside(t)
		var backup bytes.Buffer
		if err := c.apiClientWithToken("", "a").SaveSnapshot(t.Context(), &backup, api.Read{}); err != nil {
			t.Fatal(err)
		}
		c.killAll("a", "b", "c")
		c.rebuild("d")
		c.awaitProblem(client, health.OtherCluster, "neither a restore")
		err := c.apiClientWithToken("", "d").RestoreSnapshot(t.Context(), bytes.NewReader(backup.Bytes()), int64(backup.Len()), api.Restore{OtherCluster: true})
		if err != nil {
			t.Fatal(err)
		}
		c.awaitRestart(client)
		client.reboot()
		c.awaitResponse(client, "/v1/kv/k?raw", "old")
		c.awaitMove(client, "d", "continues")
	})
}

// A new client node does not take the cluster that responds first.
func TestNewClientJoinsMostOfItsAddresses(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, client := beside(t)
		c.rebuild("d")
		client.cfg.Gossip.Join = []string{c.address("d"), c.address("a"), c.address("b")}
		client.dir = t.TempDir()
		client.reboot()
		c.awaitResponse(client, "/v1/kv/k?raw", "old")

		c.killAll("a", "b", "c")
		client.dir = t.TempDir()
		client.reboot()
		c.awaitProblem(client, health.OtherCluster, "run holdfast join "+c.address("d"))
		c.expectResponse(client, "PUT /v1/agent/join/"+c.address("d"), "", http.StatusOK, "")
		c.awaitResponse(client, "/v1/kv/k?raw", "new")
	})
}

// A host name or a tag that leads elsewhere is no change of retry_join. The test fails if wasRedirected compares only addresses.
func TestClientIgnoresAChangedLookup(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, client := beside(t)
		resolveTo := func(name string) {
			lookup := func(context.Context) []string { return []string{c.address(name)} }
			client.cfg.Gossip = &node.Gossip{Probe: c.probe(), Entries: []string{"servers.example.net"}, Lookup: lookup}
			client.reboot()
			c.awaitResponse(client, "/v1/kv/k?raw", "old")
		}
		resolveTo("a")
		c.rebuild("d")
		resolveTo("d")
	})
}

// The only server that a client node lists is gone for good, and the others are rebuilt. The test fails if belonging ignores the
// namesakes, and its second case also if the node then forgets their addresses. When another cluster appears at the listed address,
// the node stays with its own, also after a restart. That fails if it has not saved that address with the namesakes.
func TestClientFollowsItsRebuiltServers(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, running := range map[string]bool{"while it runs": true, "while it is off": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: gossiping})
				client := c.rebootableClient("k", "a")
				Eventually(t, "the saved names", func() error {
					known, err := os.ReadFile(filepath.Join(client.dir, "known-cluster.json"))
					if err == nil && (!strings.Contains(string(known), `"b"`) || !strings.Contains(string(known), `"c"`)) {
						return errors.New(string(known))
					}
					return err
				})
				if !running {
					c.stopClient(client.Client)
				}
				c.Kill("a")
				c.rebuild("b", "c")
				if !running {
					client.reboot()
				}
				time.Sleep(10 * time.Second) // longer than the node waits for its former servers
				if running {
					c.awaitRestart(client)
					client.reboot()
				}
				c.awaitResponse(client, "/v1/kv/k?raw", "new")
				c.expectResponse(client, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
				c.awaitResponse(c.Node("b"), "/v1/health/service/web?passing", `"Node":"k"`)

				c.rebuildAs("5f1d3c52-0000-4000-8000-000000000003", "a")
				c.Put("a", "k", "configured")
				client.reboot()
				c.awaitResponse(client, "/v1/kv/k?raw", "new")
			})
		})
	}
}
