// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

const clusterKey, otherKey = "0123456789abcdef", "fedcba9876543210"

// A keyUse is how a node uses a gossip key.
type keyUse func(*node.Gossip)

func withKey(key string) keyUse { return func(g *node.Gossip) { g.Key = []byte(key) } }

// asOlderNode has the cluster's key, and neither gives nor demands a proof, like 0.5.0.
func asOlderNode(g *node.Gossip) { g.Key, g.SparesServerPort = []byte(clusterKey), true }

// A keyedCluster is a cluster without TLS whose nodes use the key as uses states at their start.
type keyedCluster struct {
	*Cluster
	uses map[string]keyUse
	logs map[string]*keptLog
}

// A keptLog keeps the warnings of a node.
type keptLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *keptLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *keptLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func newKeyedCluster(t *testing.T, use keyUse) *keyedCluster {
	c := &keyedCluster{uses: map[string]keyUse{"a": use, "b": use, "c": use}, logs: map[string]*keptLog{}}
	c.Cluster = New(t, Options{Configure: func(cfg *node.Config) {
		gossiping(cfg)
		c.configure(cfg)
	}})
	c.Put(c.Leader("default"), "k", "planted")
	return c
}

func (c *keyedCluster) configure(cfg *node.Config) {
	if use := c.uses[cfg.Node]; use != nil {
		use(cfg.Gossip)
		c.logs[cfg.Node] = &keptLog{}
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: c.logs[cfg.Node]})
	}
}

// join starts a new client node that knows server a.
func (c *keyedCluster) join(name string, use keyUse) *node.Client {
	c.uses[name] = use
	return c.clientOn(&view{net: c.net, node: name}, name, "a", c.configure)
}

// restart restarts servers one at a time, and writes through each.
func (c *keyedCluster) restart(use keyUse, names ...string) {
	c.tb.Helper()
	for _, name := range names {
		c.Stop(name)
		c.uses[name] = use
		c.awaitWrite(c.Start(name))
	}
}

func (c *keyedCluster) awaitWrite(n interface{ HTTPAddr() string }) {
	c.tb.Helper()
	Eventually(c.tb, "a write", func() error {
		if status, text := c.request(n, http.MethodPut, "/v1/kv/written", "v"); status != http.StatusOK {
			return errors.New(text)
		}
		return nil
	})
}

// expectRefused checks that a new client node gets no data, and logs the cause exactly once.
func (c *keyedCluster) expectRefused(name string, use keyUse, cause string) {
	c.tb.Helper()
	cl := c.join(name, use)
	if status, text := c.request(cl, http.MethodGet, "/v1/kv/k?raw&stale", ""); status == http.StatusOK {
		c.tb.Errorf("%s has read %q", name, text)
	}
	c.stopClient(cl)
	if log := c.logs[name]; log.count("cannot connect to another node") != 1 || log.count(cause) == 0 {
		c.tb.Errorf("the log of %s should have %q:\n%s", name, cause, &log.text)
	}
}

// exception returns the notice of a node that does not require the key, or the empty string.
func exception(n interface{ Stores() api.NodeStores }) string {
	for _, p := range n.Stores().Problems {
		if strings.Contains(p.What, "does not require the gossip key") {
			return p.Why
		}
	}
	return ""
}

func (c *keyedCluster) awaitException(want string, others ...*node.Client) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprintf("the exception for %q", want), func() error {
		var got []string
		for _, name := range c.Names() {
			var g node.Gossip
			c.uses[name](&g)
			if !g.SparesServerPort {
				got = append(got, exception(c.Node(name)))
			}
		}
		for _, cl := range others {
			got = append(got, exception(cl))
		}
		if slices.ContainsFunc(got, func(why string) bool { return why != want }) {
			return fmt.Errorf("%q", got)
		}
		return nil
	})
}

func TestGossipKeyKeepsStrangersOut(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, withKey(clusterKey))
		c.expectRefused("other", withKey(otherKey), "different ones")
		c.expectRefused("keyless", withKey(""), "this node has none")
		c.expectRefused("older", asOlderNode, "no common gossip key")
		for _, cause := range []string{"different ones", "the caller has none"} {
			if n := c.logs["a"].count(cause); n != 1 {
				t.Errorf("the server has logged %q %d times", cause, n)
			}
		}
		c.awaitWrite(c.join("web", withKey(clusterKey)))
		c.awaitMembers("b", "a:alive b:alive c:alive web:alive")

		// A member that returns with another key gets no entries.
		follower := c.Follower("default")
		c.Stop(follower)
		c.uses[follower] = withKey(otherKey)
		stranger := c.Start(follower)
		c.Put(c.LeaderOther("default", follower), "secret", "planted")
		time.Sleep(stranger.Gossip().SettleTime()) // far longer than a member needs to catch up
		if status, text := c.request(stranger, http.MethodGet, "/v1/kv/secret?raw&stale", ""); status == http.StatusOK {
			t.Errorf("a server with another key has read %q", text)
		}
		c.restart(withKey(clusterKey), follower)

		// The others reach each other through a tunnel.
		leader := c.Leader("default")
		follower = c.Follower("default")
		c.keepsLeader(func() {
			c.Cut(leader, follower, true)
			c.Put(leader, "tunneled", "arrived")
			c.awaitResponse(c.Node(follower), "/v1/kv/tunneled?raw&stale", "arrived")
			c.awaitWrite(c.Node(follower))
		})
	})
}

// A node with a key does not follow a cluster that cannot prove it, although that would accept the node.
func TestGossipKeyRefusesStrangeServers(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]keyUse{"no key": withKey(""), "older, with another key": asOlderNode} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				newKeyedCluster(t, use).expectRefused("web", withKey(otherKey), "the other node has none, or runs 0.5.0")
			})
		})
	}
}

func TestGossipKeyRotation(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		body := func(key string) string { return `{"Key": "` + base64.StdEncoding.EncodeToString([]byte(key)) + `"}` }
		c := newKeyedCluster(t, withKey(clusterKey))
		web := c.join("web", withKey(clusterKey))
		for _, step := range []struct{ method, key string }{{"POST", otherKey}, {"PUT", otherKey}, {"DELETE", clusterKey}} {
			for _, name := range c.Names() {
				c.awaitMembers(name, "a:alive b:alive c:alive web:alive")
			}
			Eventually(t, "all nodes to confirm "+step.method, func() error { // gossip can miss one that has just restarted
				if status, text := c.request(c.Node("a"), step.method, "/v1/operator/keyring", body(step.key)); status != http.StatusOK {
					return errors.New(text)
				}
				return nil
			})
			c.restart(withKey(clusterKey), "b") // with the first key in its configuration
			c.awaitWrite(web)
		}
		for _, name := range c.Names() {
			c.Stop(name)
		}
		for _, name := range c.Names() {
			c.Start(name)
		}
		c.awaitWrite(web)
		c.awaitWrite(c.join("new", withKey(otherKey)))
		c.expectRefused("retired", withKey(clusterKey), "different ones")
	})
}

// Consul's procedure gives a running cluster its first key in three rounds of restarts.
func TestGossipKeyIsIntroduced(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, withKey(""))
		for _, round := range []struct{ accept, send bool }{{true, true}, {true, false}, {false, false}} {
			for _, name := range c.Names() {
				c.restart(func(g *node.Gossip) {
					g.Key, g.AcceptUnencrypted, g.SendUnencrypted = []byte(clusterKey), round.accept, round.send
				}, name)
				c.awaitMembers(name, "a:alive b:alive c:alive")
			}
		}
		c.awaitException("")
		c.expectRefused("keyless", withKey(""), "this node has none")
	})
}

func TestGossipKeyException(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, asOlderNode)
		older := c.join("older", asOlderNode)
		c.awaitWrite(older)
		fresh := c.join("fresh", withKey(clusterKey)) // it has no data, so server a has to prove the key as 0.5.0 can
		c.awaitWrite(fresh)
		c.restart(withKey(clusterKey), "a", "b")
		c.awaitException("c; older", fresh)
		c.restart(withKey(clusterKey), "c")
		c.awaitException("older", fresh)
		time.Sleep(2 * c.Node("a").Gossip().SettleTime())
		c.awaitWrite(older)

		// A stranger gets in meanwhile, but neither prolongs the exception nor keeps its connections.
		stranger := c.join("stranger", withKey(""))
		c.awaitWrite(stranger)
		if err := older.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.stopClient(older)
		c.awaitException("", fresh)
		if status, text := c.request(stranger, http.MethodGet, "/v1/kv/k?raw", ""); status == http.StatusOK {
			t.Errorf("the stranger still reads %q", text)
		}
		c.awaitWrite(fresh)

		c.restart(withKey(clusterKey), "a")
		if why := exception(c.Node("a")); why != "" {
			t.Errorf("after a restart, the server makes the exception again: %s", why)
		}
		c.expectRefused("late", asOlderNode, "no common gossip key")
	})
}

// Up to 0.5.0, servers with different keys replicate.
func TestGossipKeysDifferAtUpgrade(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, asOlderNode)
		c.restart(withKey(otherKey), "c")
		c.restart(withKey(clusterKey), "a", "b")
		time.Sleep(2 * c.Node("a").Gossip().SettleTime())
		c.Stop("b")
		c.awaitWrite(c.Node("a"))
		if why := exception(c.Node("a")); why != "c" {
			t.Errorf("the exception is for %q", why)
		}
		c.restart(withKey(clusterKey), "b", "c")
		c.awaitException("")
	})
}

// After a power cut, the servers start long before the older client nodes.
func TestGossipKeyExceptionAwaitsClientNodes(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, asOlderNode)
		late, lost := c.join("late", asOlderNode), c.join("lost", asOlderNode)
		c.restart(withKey(clusterKey), c.Names()...)
		c.awaitException("late; lost")
		for _, name := range c.Names() {
			Eventually(t, name+" to save the exception", func() error {
				text, err := os.ReadFile(filepath.Join(c.Config(name).Stores[0].Path, "key-proof.json"))
				if !bytes.Contains(text, []byte("late")) || !bytes.Contains(text, []byte("lost")) {
					return errors.Join(err, errors.New(string(text)))
				}
				return nil
			})
		}
		c.stopClient(late)
		c.stopClient(lost)
		for _, name := range c.Names() {
			c.Stop(name)
		}
		for _, name := range c.Names() {
			c.Start(name)
		}
		time.Sleep(2 * c.Node("a").Gossip().SettleTime())
		c.awaitException("late; lost")
		for _, name := range c.Names() {
			c.expectResponse(c.Node(name), "PUT /v1/agent/force-leave/lost?prune", "", http.StatusOK, "")
		}
		c.awaitException("late")
		late = c.join("late", asOlderNode)
		c.awaitWrite(late)
		for _, name := range c.Names() {
			c.awaitMembers(name, "a:alive b:alive c:alive late:alive")
		}
		c.stopClient(late)
		c.awaitMembers("a", "a:alive b:alive c:alive late:failed")
		c.expectResponse(c.Node("a"), "PUT /v1/agent/force-leave/late?prune", "", http.StatusOK, "")
		c.awaitException("")
	})
}

// 0.5.0 ignores encrypt_verify_incoming and encrypt_verify_outgoing, and drops unencrypted gossip.
func TestGossipKeyStillEncryptsAfterUpgrade(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		unverified := func(g *node.Gossip) { g.Key, g.AcceptUnencrypted, g.SendUnencrypted = []byte(clusterKey), true, true }
		c := newKeyedCluster(t, asOlderNode)
		c.Stop("a")
		released := fmt.Sprintf(`{"version":1,"left":false,"members":[{"name":"b","address":%q}]}`, c.address("b"))
		if err := os.WriteFile(filepath.Join(c.Config("a").Stores[0].Path, "members.json"), []byte(released), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			c.restart(unverified, "a")
			c.awaitMembers("a", "a:alive b:alive c:alive")
			c.awaitMembers("b", "a:alive b:alive c:alive")
		}
		c.join("new", unverified)
		c.awaitMembers("b", "a:alive b:alive c:alive new:alive")
		for _, name := range []string{"a", "new"} {
			if c.logs[name].count("ignoring encrypt_verify_outgoing") != 1 {
				t.Errorf("%s sends unencrypted gossip", name)
			}
		}
	})
}

func TestGossipKeyOfNewListedServerIsWrong(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, withKey(clusterKey))
		c.Stop("c")
		cfg := *c.Config("c")
		cfg.Gossip = &node.Gossip{Key: []byte(otherKey)}
		if id, wait := node.ListedClusterID(t.Context(), cfg); !strings.Contains(wait, "no common gossip key") {
			t.Errorf("id %q, wait %q", id, wait)
		}
	})
}
