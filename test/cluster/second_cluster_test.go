// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// emptySeed replaces server a by an empty one that lists only itself and has no host agent. It is cut off, and leads a cluster with
// the given ID.
func (c *Cluster) emptySeed(id string) {
	c.tb.Helper()
	c.Put("b", "k", "old")
	c.Kill("a")
	c.LeaderOther("default", "a")
	c.id, c.dir = id, filepath.Join(c.dir, "emptied")
	c.prepare("a", c.Config("a").ServerPort)
	cfg := c.Config("a")
	cfg.Servers = []node.Server{{Name: "a", Address: c.address("a"), Voter: true}}
	for i := range cfg.Stores {
		cfg.Stores[i].ID = ""
	}
	c.Cut("a", "b", true)
	c.Cut("a", "c", true)
	Eventually(c.tb, "the second cluster", c.Start("a").Ready)
}

func (c *Cluster) reconnectSeed() {
	c.Cut("a", "b", false)
	c.Cut("a", "c", false)
}

// awaitRestart waits until a node has stopped in order to join another cluster.
func (c *Cluster) awaitRestart(n interface {
	Done() <-chan struct{}
	Wait() error
}) {
	c.tb.Helper()
	Eventually(c.tb, "the node to stop", func() error {
		select {
		case <-n.Done():
			return nil
		default:
			return errors.New("it runs")
		}
	})
	if err := n.Wait(); !errors.Is(err, node.ErrRebuilt) || errors.Is(err, node.ErrFailed) {
		c.tb.Fatal(err)
	}
}

// wantRejoined starts server a, and waits until it votes in its first cluster, and has kept the log of the second. It reloads the
// list of one before the server has a log, and so fails if SetServers applies that list.
func (c *Cluster) wantRejoined() {
	c.tb.Helper()
	c.Isolate("a", true)
	if err := c.Start("a").SetServers(c.Config("a").Servers); err != nil {
		c.tb.Fatal(err)
	}
	c.Isolate("a", false)
	c.awaitResponse(c.Node("a"), "/v1/kv/k?raw&stale", "old")
	Eventually(c.tb, "its vote", func() error {
		if voters := c.voters("b"); !strings.Contains(voters, "a.") {
			return fmt.Errorf("the voters are %s", voters)
		}
		return c.Node("a").Ready()
	})
	for _, s := range c.Config("a").Stores {
		if kept, _ := filepath.Glob(filepath.Join(s.Path, "second-cluster-*", "lineage.json")); len(kept) != 1 {
			c.tb.Errorf("%s has kept the logs %v", s.Path, kept)
		}
	}
}

const (
	seedToken       = "5d3f7c1e-0000-4b6f-9c0d-2e7a1b4c6f90"
	secondClusterID = "5f1d3c52-0000-4000-8000-000000000002"
)

// denyingSeed returns a cluster with TLS and default deny, after emptySeed. Its nodes use the management token by default.
func denyingSeed(t *testing.T, id string) *Cluster {
	c, _, _ := secureCluster(t, gossiping, func(cfg *node.Config) {
		cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, InitialManagementToken: seedToken, DefaultToken: seedToken}
	})
	c.emptySeed(id)
	c.awaitResponse(c.Node("a"), "/v1/acl/tokens", "Initial Management Token")
	return c
}

// An emptied server rejoins if only it and its configuration have written, also after a restart. With TLS it refuses all callers, so
// the test fails unless authenticate notes them. A later restart must not return to the list of one.
func TestEmptiedSeedRejoins(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, id := range map[string]string{"the same ID": clusterID, "another ID": secondClusterID} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := denyingSeed(t, id)
				c.expectResponse(c.Node("a"), "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
				c.awaitResponse(c.Node("a"), "/v1/catalog/service/web", `"Node":"a"`)
				c.Stop("a")
				c.Start("a")
				c.reconnectSeed()
				c.awaitRestart(c.Node("a"))
				c.Stop("a")
				c.wantRejoined()
				c.awaitResponse(c.Node("b"), "/v1/catalog/service/web", `"Node":"a"`)
				c.awaitProblem(c.Node("a"), health.ChangedCluster, id)

				c.Stop("a")
				c.Start("a")
				c.Kill("c")
				c.Put("b", "k", "needs the vote of a")
			})
		})
	}
}

// Any write of a client keeps the second cluster's log in place. Each case fails without its check in bootstrap.Written, and
// that of mq if any serfHealth check marks a member.
func TestEmptiedSeedKeepsWrites(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for written, requests := range map[string][][2]string{
		"keys":                 {{"PUT /v1/kv/new", "v"}},
		"tombstones":           {{"PUT /v1/kv/new", "v"}, {"DELETE /v1/kv/new", ""}},
		"sessions":             {{"PUT /v1/session/create", `{"NodeChecks": []}`}},
		"the external node db": {{"PUT /v1/catalog/register", `{"Node": "db", "Address": "10.0.0.9"}`}},
		"the external node mq": {{"PUT /v1/catalog/register", `{"Node": "mq", "Address": "10.0.0.9", "Check": {"CheckID": "serfHealth", "Name": "up"}}`}},
		"ACLs":                 {{"PUT /v1/acl/policy", `{"Name": "p"}`}},
		"prepared_queries":     {{"POST /v1/query", `{"Name": "q", "Service": {"Service": "web"}}`}},
		"settings":             nil,
	} {
		t.Run(written, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := denyingSeed(t, secondClusterID)
				c.awaitResponse(c.Node("a"), "/v1/catalog/nodes", `"Node":"a"`)
				for _, r := range requests {
					c.expectResponse(c.Node("a"), r[0], r[1], http.StatusOK, "")
				}
				if requests == nil {
					change := kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.ScrubInterval: new("2h")}}
					if _, err := c.Node("a").Apply(t.Context(), "default", change); err != nil {
						t.Fatal(err)
					}
				}
				c.reconnectSeed()
				c.awaitSecondClusterQuarantine(written)
				c.Stop("a")
				c.Start("a")
				c.awaitSecondClusterQuarantine(written)
			})
		})
	}
}

func (c *Cluster) awaitSecondClusterQuarantine(written string) {
	c.tb.Helper()
	Eventually(c.tb, "the quarantine", func() error {
		if reason := c.partition("a").Error; !strings.Contains(reason, "second cluster") {
			return fmt.Errorf("its error is %q", reason)
		}
		return nil
	})
	problems := c.Node("a").Stores().Problems
	if !slices.ContainsFunc(problems, func(p api.Problem) bool { return strings.Contains(p.Why, written) }) {
		c.tb.Errorf("no problem names %s: %v", written, problems)
	}
	c.expectResponse(c.Node("a"), "GET /v1/kv/k", "", http.StatusServiceUnavailable, "second cluster")
}

// The start that sets the logs of two stores and their journals aside is interrupted at each rename. It fails if the first store
// is not the last to move.
func TestEmptiedSeedIsInterrupted(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for step := 1; step <= 4; step++ {
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Stores: 2, Configure: func(cfg *node.Config) {
					gossiping(cfg)
					cfg.Failover = node.Failover{Mode: options.AmongStores, JournalFileSize: 2 << 20}
				}})
				c.emptySeed(secondClusterID)
				c.reconnectSeed()
				c.awaitRestart(c.Node("a"))
				c.Stop("a")
				c.Config("a").Disks = failingRenames{c.Config("a").Disks, new(step)}
				if _, err := c.TryStart("a"); !errors.Is(err, errCrashed) {
					t.Fatalf("the start returned %v", err)
				}
				c.wantRejoined()
			})
		})
	}
}

// A client node that has joined the second cluster moves to the first: with the emptied server, or without it if that is
// quarantined. The second case fails if a quarantined server counts as a response of its cluster.
func TestClientLeavesASecondCluster(t *testing.T) {
	t.Parallel()
	for _, written := range []bool{false, true} {
		t.Run(fmt.Sprint("written=", written), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: gossiping})
				c.emptySeed(secondClusterID)
				client := c.rebootableClient("k", "a")
				c.expectResponse(client, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
				c.awaitResponse(c.Node("a"), "/v1/catalog/service/web", `"Node":"k"`)
				if written {
					client.cfg.Gossip.Join = []string{c.address("a"), c.address("b")}
					client.reboot()
					c.expectResponse(client, "PUT /v1/kv/new", "v", http.StatusOK, "")
				}
				c.reconnectSeed()
				if !written {
					c.awaitRestart(c.Node("a"))
					c.Stop("a")
					c.wantRejoined()
				}
				c.awaitRestart(client)
				client.reboot()
				c.awaitResponse(client, "/v1/kv/k?raw", "old")
				c.awaitResponse(c.Node("b"), "/v1/health/service/web?passing", `"Node":"k"`)
			})
		})
	}
}
