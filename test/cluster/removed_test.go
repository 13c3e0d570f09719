// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// remove has the leader remove a server that is down, which leaves the cluster as an automatic removal does.
func (c *Cluster) remove(name string) {
	c.tb.Helper()
	client := c.apiClientWithToken("", c.LeaderOther("default", name))
	Eventually(c.tb, "the removal of "+name, func() error { return client.RemoveServer(c.tb.Context(), "", name) })
}

// awaitListedAsRemoved waits until a node has noticed the removal of a server.
func (c *Cluster) awaitListedAsRemoved(at, name string) {
	c.tb.Helper()
	Eventually(c.tb, at+" to list "+name+" as removed", func() error {
		known, err := node.SavedServers(c.Config(at).Stores[0].Path)
		if !slices.ContainsFunc(known.Servers, func(s node.Server) bool { return s.Name == name && s.Removed != 0 }) {
			return fmt.Errorf("the list is %v (%w)", known.Servers, err)
		}
		return nil
	})
}

// restartFromSaved restarts servers together, with the lists that they have saved, as the daemon does.
func (c *Cluster) restartFromSaved(names ...string) {
	c.tb.Helper()
	c.killAll(names...)
	for _, name := range names {
		known, err := node.SavedServers(c.Config(name).Stores[0].Path)
		if err != nil {
			c.tb.Fatal(err)
		}
		c.Config(name).Servers = known.Servers
		c.Start(name)
	}
}

// The first of five servers bootstraps alone. It loses its volume, returns much later, and must not keep leading a second cluster.
// The cases with a removal fail if the list of servers drops a failed one, or if only members are claimed.
func TestEmptiedSeedOfFiveRejoins(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, state := range []string{"member", "removed", "removed before a restart"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
					discovers(cfg)
					if len(cfg.Servers) == 1 {
						cfg.BootstrapExpect = 1
					}
				}})
				others := []string{"b", "c", "d", "e"}
				c.Put("b", "k", "old")
				c.awaitMembers("b", "a:alive b:alive c:alive d:alive e:alive")
				c.Kill("a")
				if state != "member" {
					c.remove("a")
					for _, name := range others {
						c.awaitListedAsRemoved(name, "a")
					}
				}
				time.Sleep(35 * time.Second) // its absence
				if state == "removed before a restart" {
					c.restartFromSaved(others...)
				}
				c.id, c.dir = secondClusterID, filepath.Join(c.dir, "emptied")
				c.prepare("a", c.Config("a").ServerPort)
				cfg := c.Config("a")
				cfg.Servers = []node.Server{{Name: "a", Address: c.address("a"), Voter: true}}
				cfg.Stores[0].ID = ""
				c.awaitRestart(c.Start("a"))
				c.Stop("a")
				c.wantRejoined()
			})
		})
	}
}

// A server that is cut off is removed, and the others restart, so that gossip forgets it. Its session has no checks, and must
// keep its lock. The test fails if the registrar or the reaper deregisters a node that has sessions.
func TestRemovalEndsNoSession(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := discovering(t)
		c.awaitResponse(c.Node("a"), "/v1/health/node/e", `"passing"`)
		var session struct{ ID string }
		created := c.expectResponse(c.Node("e"), "PUT /v1/session/create", `{"TTL": "10m", "NodeChecks": []}`, http.StatusOK, "")
		if err := json.Unmarshal([]byte(created), &session); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(c.Node("e"), "PUT /v1/kv/primary?acquire="+session.ID, "e", http.StatusOK, "true")
		c.Kill("e")
		c.remove("e")
		c.awaitResponse(c.Node("a"), "/v1/health/node/e", `"critical"`)
		c.restartFromSaved("a", "b", "c", "d")
		time.Sleep(70 * time.Second) // beyond the timeouts of the registrar and the reaper
		c.expectResponse(c.Node("a"), "GET /v1/kv/primary", "", http.StatusOK, session.ID)
		c.expectResponse(c.Node("a"), "GET /v1/health/node/e", "", http.StatusOK, `"critical"`)
	})
}

// Servers d and e were removed while they were down. They and a survive, and only a has the last write. The test fails if a
// server reports or accepts only the members of its own configuration.
func TestRecoveryCountsRemovedServers(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, at := range []string{"a", "d"} {
		t.Run("on "+at, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := discovering(t)
				for _, name := range []string{"d", "e"} {
					c.Kill(name)
					c.remove(name)
				}
				c.Put("a", "k", "v2")
				c.awaitResponse(c.Node("a"), "/v1/kv/k?raw&stale", "v2")
				c.killAll("a", "b", "c")
				for _, name := range []string{"a", "d", "e"} {
					c.Start(name)
				}
				level, err := c.apiClientWithToken("", at).Level(t.Context(), "")
				if err != nil {
					t.Fatal(err)
				}
				var peers, voters []string
				for _, s := range level.Recovery {
					if s.Responds {
						peers = append(peers, fmt.Sprintf(`{"id": %q, "address": %q, "non_voter": %t}`, s.ID, s.Address, !s.Voter))
					}
					if s.Voter {
						voters = append(voters, s.ID)
					}
				}
				if len(peers) != 3 || strings.Join(voters, " ") != "a b c" {
					t.Fatalf("the servers are %+v", level.Recovery)
				}
				c.Stop(at)
				c.putPeers(at, "["+strings.Join(peers, ", ")+"]")
				c.Start(at)
				c.awaitRaft("e", "a d e")
				if got := c.Get("e", "k", node.Consistent); got != "v2" {
					t.Errorf("k is %q", got)
				}
			})
		})
	}
}

// A recovery waits for server b when the omitted c returns. The status must say why it has ended, until there is a leader.
func TestCanceledRecoveryIsReported(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5})
		c.Put("a", "k", "v")
		c.awaitResponse(c.Node("c"), "/v1/kv/k?raw&stale", "v")
		c.killAll(c.Names()...)
		c.putPeers("a", fmt.Sprintf(`[%q, %q]`, c.address("a"), c.address("b")))
		c.Start("a")
		c.Start("c")
		c.awaitResponse(c.Node("a"), "/_status/cluster", "the recovery of partition default was canceled")
		for _, name := range []string{"b", "d", "e"} {
			c.Start(name)
		}
		c.awaitResponse(c.Node("a"), "/_status/cluster", `"health":{"status":"healthy"`)
	})
}
