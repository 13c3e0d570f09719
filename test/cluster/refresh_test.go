// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

func discovers(cfg *node.Config) {
	gossiping(cfg)
	fastReplacement(cfg)
	cfg.FindServers, cfg.BootstrapExpect = true, 5
}

// discovering starts five servers that find each other by gossip.
func discovering(t *testing.T) *Cluster {
	t.Helper()
	c := New(t, Options{Servers: 5, Configure: discovers})
	c.Put("a", "k", "v1")
	c.awaitMembers("a", "a:alive b:alive c:alive d:alive e:alive")
	return c
}

// awaitRaft waits until the raft configuration of a node has exactly the given servers, all of which vote.
func (c *Cluster) awaitRaft(name, want string) {
	c.tb.Helper()
	Eventually(c.tb, "the servers "+want, func() error {
		config, err := c.Node(name).RaftConfiguration("default")
		if err != nil {
			return err
		}
		var servers []string
		for _, s := range config.Servers {
			servers = append(servers, s.Node)
		}
		slices.Sort(servers)
		if got := strings.Join(servers, " "); got != want || len(voters(c, name)) != len(servers) {
			return errors.New("the servers are " + got + ", and the voters " + c.voters(name))
		}
		return nil
	})
}

// leave stops a server that has announced its departure.
func (c *Cluster) leave(name string) {
	c.tb.Helper()
	if err := c.Node(name).Leave(c.tb.Context()); err != nil {
		c.tb.Fatal(err)
	}
	c.Stop(name)
}

// expectStatus checks the cluster's health, as a node reports it.
func (c *Cluster) expectStatus(name string, want health.Status) {
	c.tb.Helper()
	c.awaitResponse(c.Node(name), "/_status/cluster", fmt.Sprintf(`"health":{"status":%q`, want))
}

// awaitChecks waits until the checks of a maintenance script pass: the servers are ready, and autopilot is healthy.
func (c *Cluster) awaitChecks(servers ...string) {
	c.tb.Helper()
	for _, name := range servers {
		Eventually(c.tb, name+" to be ready", c.Node(name).Ready)
	}
	c.awaitResponse(c.Node(servers[0]), "/v1/operator/autopilot/health", `"Healthy":true`)
}

// Five servers reboot zone by zone. Those that only stop keep their votes. Those that leave lose them, and the test then fails
// if autopilot is healthy before they vote again.
func TestRebootByZone(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		stop   func(*Cluster, string)
		config func(*node.Config)
		during string
	}{
		"stopped": {(*Cluster).Stop, discovers, "a b c d e"},
		"listed":  {(*Cluster).Stop, gossiping, "a b c d e"},
		"left":    {(*Cluster).leave, discovers, "c d e"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
					tc.config(cfg)
					cfg.Timing.SettleFor = 10 * time.Second
				}})
				c.Put("a", "k", "v1")
				c.awaitMembers("e", "a:alive b:alive c:alive d:alive e:alive")
				tc.stop(c, "a")
				tc.stop(c, "b")
				time.Sleep(30 * time.Second) // the reboot
				c.awaitRaft("e", tc.during)
				if name != "left" {
					c.expectStatus("e", health.Degraded)
				}
				c.Start("a")
				c.Start("b")
				c.awaitChecks("a", "b")
				c.Kill("c")
				c.Kill("d")
				c.Put("e", "k", "v2")
			})
		})
	}
}

// Two of five servers fail for good. They lose their votes, so that the others tolerate a failure, and the status reports them
// until they are forgotten. The leader has restarted, so gossip does not reap them. Both return with their data, unaided. The
// test fails without removeDeparted, and if replacementOf refuses every former member.
func TestScaleDownAndBack(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
			discovers(cfg)
			cfg.Timing.DemoteAfter = 5 * time.Second
			cfg.Gossip.ReconnectTimeout = 20 * time.Second
		}})
		c.Put("a", "k", "v1")
		c.killAll(c.Names()...)
		for _, name := range []string{"a", "b", "c"} {
			c.Start(name)
		}
		Eventually(t, "the demotions", func() error {
			if got := c.voters("a"); got != "a b c" {
				return errors.New("the voters are " + got)
			}
			return nil
		})
		c.expectResponse(c.Node("a"), "GET /v1/operator/autopilot/health", "", 429, `"Name":"e"`)
		c.expectStatus("a", health.Degraded)
		c.awaitRaft("a", "a b c")
		c.expectStatus("a", health.Healthy)

		c.Stop("c")
		c.Put("a", "k", "v2")
		for _, name := range []string{"c", "d", "e"} {
			c.Start(name)
		}
		c.awaitRaft("d", "a b c d e")
		if got := c.Get("d", "k", node.Stale); got != "v2" {
			t.Errorf("k is %q", got)
		}
	})
}

// threeOfFive starts the servers a, b and c, which discover each other. The servers d and e can join later.
func threeOfFive(t *testing.T) *Cluster {
	t.Helper()
	c := newStopped(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
		discovers(cfg)
		if cfg.Joins = cfg.Node > "c"; !cfg.Joins {
			cfg.Servers = cfg.Servers[:3]
		}
	}})
	for _, name := range []string{"a", "b", "c"} {
		c.Start(name)
	}
	c.Put("a", "k", "v1")
	return c
}

// Servers are terminated without leaving, before and after their replacements start. The second is the leader, so its successor must
// know that the cluster has grown. The test fails without removeReplaced.
func TestReplacedServerIsRemoved(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := threeOfFive(t)
		c.awaitMembers("a", "a:alive b:alive c:alive")
		c.Kill("c")
		c.Start("d")
		c.awaitRaft("a", "a b d")
		c.Start("e")
		c.awaitRaft("a", "a b d e")
		leader := c.Leader("default")
		c.Kill(leader)
		rest := slices.DeleteFunc([]string{"a", "b", "d", "e"}, func(name string) bool { return name == leader })
		c.awaitRaft(rest[0], strings.Join(rest, " "))
		c.awaitChecks(rest...)
		c.expectStatus(rest[0], health.Healthy)
	})
}

// Without the cleanup of dead servers, a server stops being a member only if it leaves, or is forced to.
func TestDepartureWithoutCleanup(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := discovering(t)
		c.set(settings.CleanupDeadServers, "false")
		c.Kill("d")
		c.leave("e")
		c.awaitMembers("a", "a:alive b:alive c:alive d:failed e:left")
		c.awaitRaft("a", "a b c d")
		if err := c.Node("a").Gossip().ForceLeave("d", true); err != nil {
			t.Fatal(err)
		}
		c.awaitRaft("a", "a b c")
	})
}

// A running server that an operator removes must not rejoin by itself. The test fails without autopilot's expelled.
func TestOperatorRemovesDiscoveredServer(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := discovering(t)
		leader := c.Leader("default")
		gone := c.Follower("default")
		client := c.apiClientWithToken("", leader)
		Eventually(t, "the removal", func() error { return client.RemoveServer(t.Context(), "", gone) })
		c.awaitExit(gone, "the server was removed from the cluster")
	})
}

// A server that was removed while it was down repairs its corrupt log, although the others no longer list it. The test fails
// without AcceptUnlistedHellos.
func TestRemovedServerRepairsItself(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, _, _ := secure(t, Options{Servers: 5}, discovers)
		c.Put("a", "k", "v")
		c.awaitMembers("a", "a:alive b:alive c:alive d:alive e:alive")
		c.corruptBeyondRepair("e")
		c.awaitMembers("a", "a:alive b:alive c:alive d:alive e:failed")
		if err := c.Node("a").Gossip().ForceLeave("e", false); err != nil {
			t.Fatal(err)
		}
		c.awaitRaft("a", "a b c d")
		Eventually(t, "the others to stop listing it", func() error {
			if known, err := node.SavedServers(c.Config(c.Leader("default")).Stores[0].Path); err != nil || len(known.Servers) != 4 {
				return fmt.Errorf("the list is %v (%w)", known.Servers, err)
			}
			return nil
		})
		Eventually(t, "its start", func() error { return c.supervise("e") })
		c.awaitRaft("a", "a b c d e")
	})
}
