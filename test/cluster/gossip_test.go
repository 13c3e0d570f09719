// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// gossiping enables gossip with a fifth of the default probe interval.
func gossiping(cfg *node.Config) { cfg.Gossip = &node.Gossip{Probe: 200 * time.Millisecond} }

// awaitMembers waits until a node's member list equals wanted, for example "a:alive b:failed".
func (c *Cluster) awaitMembers(name, wanted string) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprintf("node %s to see %s", name, wanted), func() error {
		var is []string
		for _, m := range c.Node(name).Gossip().Members() {
			is = append(is, m.Name+":"+m.Status.String())
		}
		if got := strings.Join(is, " "); got != wanted {
			return errors.New(got)
		}
		return nil
	})
}

func TestGossip(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		for _, name := range c.Names() {
			c.awaitMembers(name, "a:alive b:alive c:alive")
		}
		if tags := c.Node("a").Gossip().Members()[1].Tags; tags["role"] != "consul" || tags["id"] != "node-b" {
			t.Errorf("node b has the tags %v", tags)
		}

		c.Kill("b")
		c.awaitMembers("a", "a:alive b:failed c:alive")
		if err := c.Node("a").Gossip().ForceLeave("b", false); err != nil {
			t.Error(err)
		}
		c.awaitMembers("c", "a:alive b:left c:alive")
		if err := c.Node("a").Gossip().ForceLeave("b", true); err != nil {
			t.Error(err)
		}
		c.awaitMembers("c", "a:alive c:alive")
		if status, text := c.request(c.Node("a"), http.MethodPut, "/v1/agent/force-leave/x", ""); status != http.StatusInternalServerError || text != "agent: No node found with name 'x'" {
			t.Errorf("force-leave of an unknown node: got %d %s, want 500", status, text)
		}
		c.Start("b") // b refutes the report that it left
		for _, name := range c.Names() {
			c.awaitMembers(name, "a:alive b:alive c:alive")
		}
	})
}

// A cut link does not mark a node as failed while other nodes can still reach it.
func TestGossipAroundACutLink(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{Probe: 500 * time.Millisecond} }})
		c.awaitMembers("a", "a:alive b:alive c:alive")
		c.Cut("a", "b", true)
		for range 30 { // three seconds of probes
			time.Sleep(100 * time.Millisecond)
			for _, m := range c.Node("c").Gossip().Members() {
				if m.Status.String() != "alive" {
					t.Fatalf("c can reach %s, but reports it as %v", m.Name, m.Status)
				}
			}
		}
		c.Cut("a", "b", false)
		c.awaitMembers("a", "a:alive b:alive c:alive")
	})
}

func TestEvents(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.Leader("default") // by then all joins are complete; a node ignores events that are older than its join
		for _, name := range c.Names() {
			c.awaitMembers(name, "a:alive b:alive c:alive")
		}
		status, fired := c.request(c.Node("a"), http.MethodPut, "/v1/event/fire/deploy?node="+url.QueryEscape("^[ab]$"), "v2")
		if status != http.StatusOK {
			t.Fatalf("%d %s", status, fired)
		}
		heard := func(name, wanted string) {
			t.Helper()
			Eventually(t, "node "+name+" to receive "+wanted, func() error {
				_, text := c.request(c.Node(name), http.MethodGet, "/v1/event/list", "")
				var events []struct{ Name, Payload string }
				if err := json.Unmarshal([]byte(text), &events); err != nil {
					return err
				}
				if got := fmt.Sprint(events); got != wanted {
					return errors.New(got)
				}
				return nil
			})
		}
		heard("a", "[{deploy djI=}]")
		heard("b", "[{deploy djI=}]")
		if status, text := c.request(c.Node("a"), http.MethodPut, "/v1/event/fire/big", strings.Repeat("x", 512)); status != http.StatusInternalServerError || !strings.Contains(text, "exceeds configured limit") {
			t.Errorf("a large event: %d %s", status, text)
		}
		c.request(c.Node("b"), http.MethodPut, "/v1/event/fire/all", "")
		heard("c", "[{all }]")
	})
}

func voters(c *Cluster, name string) []string {
	conf, err := c.Node(name).RaftConfiguration("default")
	if err != nil {
		return nil
	}
	all := map[string]bool{}
	for _, s := range conf.Servers {
		if s.Voter {
			all[s.ID] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// All five servers leave concurrently, as when a script interrupts every machine. At least three must remain voters, so
// that the cluster elects a leader after the restart and loses no data.
func TestAllLeaveAtOnce(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			cfg.Timing.SettleFor = 200 * time.Millisecond
		}})
		c.Leader("default")
		c.Put("a", "k", "v")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		left := make(chan error, 5)
		for _, name := range c.Names() {
			n := c.Node(name)
			go func() { left <- n.Leave(ctx) }()
		}
		stayed := 0
		for range c.Names() {
			if err := <-left; errors.Is(err, node.ErrStays) {
				stayed++
			} else if err != nil {
				t.Error(err)
			}
		}
		if stayed < 3 {
			t.Errorf("%d servers have kept their votes", stayed)
		}
		for _, name := range c.Names() {
			c.Stop(name)
		}
		for _, name := range c.Names() {
			c.Start(name)
		}
		leader := c.Leader("default")
		if got := c.Get(leader, "k", node.Consistent); got != "v" {
			t.Errorf("the key has %q", got)
		}
		Eventually(t, "all servers to be voters again", func() error {
			if v := voters(c, leader); len(v) != 5 {
				return fmt.Errorf("the voters are %v", v)
			}
			return nil
		})
		c.awaitMembers("a", "a:alive b:alive c:alive d:alive e:alive")
	})
}

// When the leader of five servers leaves, it is removed from the voters and gossip reports it as left.
func TestLeave(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: gossiping})
		leader := c.Leader("default")
		c.awaitMembers(leader, "a:alive b:alive c:alive d:alive e:alive")
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		if err := c.Node(leader).Leave(ctx); err != nil {
			t.Fatal(err)
		}
		c.Stop(leader)
		next := c.Leader("default")
		if v := voters(c, next); len(v) != 4 || slices.Contains(v, leader) {
			t.Errorf("the voters are %v after %s left", v, leader)
		}
		c.awaitMembers(next, strings.Replace("a:alive b:alive c:alive d:alive e:alive", leader+":alive", leader+":left", 1))
	})
}
