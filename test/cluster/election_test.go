// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// awaitVoters waits until a node's raft configuration has exactly these voters.
func (c *Cluster) awaitVoters(name, want string) {
	c.tb.Helper()
	Eventually(c.tb, "node "+name+" to have the voters "+want, func() error {
		if got := c.voters(name); got != want {
			return errors.New("it has " + got)
		}
		return nil
	})
}

func (c *Cluster) awaitNoLeader(name string) {
	c.tb.Helper()
	Eventually(c.tb, "node "+name+" to have no leader", func() error {
		if leader := c.partition(name).Leader; leader != "" {
			return errors.New("it has " + leader)
		}
		return nil
	})
}

// withVoters returns the cluster's servers, of which only the named ones vote.
func withVoters(servers []node.Server, voters string) []node.Server {
	servers = slices.Clone(servers)
	for i := range servers {
		servers[i].Voter = strings.Contains(voters, servers[i].Name)
	}
	return servers
}

// Server c is down while the voters change. Afterwards c and one other server are the only live majority.
func TestMajorityWithStaleMembership(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		before   string
		steps    []string
		survivor string
	}{
		"no majority of the old voters runs":   {"a b c d e", []string{"a b c"}, "b"},
		"the candidate was not a voter before": {"a b c", []string{"a b c d", "b c d"}, "d"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
					patient(cfg)
					cfg.Servers = withVoters(cfg.Servers, tc.before)
				}})
				c.Put("c", "k", "old")
				c.Kill("c")
				rest := []string{"a", "b", "d", "e"}
				for _, voters := range tc.steps {
					for _, name := range rest {
						if err := c.Node(name).SetServers(withVoters(c.servers, voters)); err != nil {
							t.Fatal(err)
						}
					}
					c.awaitVoters(tc.survivor, voters)
				}
				c.Put(tc.survivor, "k", "new") // needs the survivor's vote, since c is down
				for _, name := range rest {
					if name != tc.survivor {
						c.Kill(name)
					}
				}
				c.awaitNoLeader(tc.survivor)
				c.Start("c")
				c.Leader("default")
				if got := c.Get("c", "k", node.Consistent); got != "new" {
					t.Errorf("k = %q, want new", got)
				}
			})
		})
	}
}

// Two servers that are to lose their votes must not pass leadership back and forth.
func TestLeadershipSkipsFutureNonVoters(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: patient})
		Eventually(t, "e to lead", func() error {
			if leader := c.Leader("default"); leader != "e" {
				return errors.Join(errors.New(leader+" leads"), c.Node(leader).TransferLeader(t.Context(), "default", "e"))
			}
			return nil
		})
		for _, name := range c.Names() {
			if err := c.Node(name).SetServers(withVoters(c.servers, "a b c")); err != nil {
				t.Fatal(err)
			}
		}
		c.awaitVoters("a", "a b c")
	})
}

// When all voters are to lose their votes, the leader must stay until it has promoted a successor.
func TestAllVotersAreReplacedAtOnce(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 6, Configure: patient})
		for _, voters := range []string{"a b c", "d e f"} {
			for _, name := range c.Names() {
				if err := c.Node(name).SetServers(withVoters(c.servers, voters)); err != nil {
					t.Fatal(err)
				}
			}
			c.awaitVoters("d", voters)
			c.Put("d", "k", voters)
		}
	})
}
