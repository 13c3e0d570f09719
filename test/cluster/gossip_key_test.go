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
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const clusterKey, otherKey = "0123456789abcdef", "fedcba9876543210"

// A keyUse is how a node uses a gossip key.
type keyUse func(*node.Gossip)

func withKey(key string) keyUse { return func(g *node.Gossip) { g.Key = []byte(key) } }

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

// expectOptional checks whether all servers report that they do not require the key.
func (c *keyedCluster) expectOptional(want bool) {
	c.tb.Helper()
	for _, name := range c.Names() {
		got := slices.ContainsFunc(c.Node(name).Stores().Problems, func(p api.Problem) bool {
			return strings.Contains(p.What, "does not require the gossip key")
		})
		if got != want {
			c.tb.Errorf("%s reports that the key is optional: %v", name, got)
		}
	}
}

func TestGossipKeyKeepsStrangersOut(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, withKey(clusterKey))
		c.expectRefused("other", withKey(otherKey), "different ones")
		c.expectRefused("keyless", withKey(""), "this node has none")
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
	virtual.Test(t, func(t *testing.T) {
		newKeyedCluster(t, withKey("")).expectRefused("web", withKey(otherKey), "the other node has none")
	})
}

func TestGossipKeyRotation(t *testing.T) {
	tier.Costly(t)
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
	tier.Costly(t)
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
			c.expectOptional(round.accept)
		}
		c.expectRefused("keyless", withKey(""), "this node has none")
	})
}

// Whatever a node has stored about other nodes, it requires the key from its first start on.
func TestGossipKeyIsRequiredAfterUpgrade(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newKeyedCluster(t, func(g *node.Gossip) { g.Key, g.SparesServerPort = []byte(clusterKey), true })
		for _, name := range c.Names() {
			c.Stop(name)
			c.uses[name] = withKey(clusterKey)
		}
		c.plant("a", "key-proof.json", `{"version":1,"stage":"excepting","awaited":["b"]}`) // as 0.6.0 writes it
		for _, name := range c.Names() {
			c.Start(name)
		}
		c.expectRefused("keyless", withKey(""), "this node has none")
		c.awaitResponse(c.Node("a"), "/v1/kv/k?raw", "planted")
	})
}

// plant writes a file into the first store of a stopped server.
func (c *keyedCluster) plant(name, file, text string) {
	c.tb.Helper()
	if err := os.WriteFile(filepath.Join(c.Config(name).Stores[0].Path, file), []byte(text), 0o600); err != nil {
		c.tb.Fatal(err)
	}
}

// The members.json of 0.5.0 shows a node that has encrypted its gossip although encrypt_verify_outgoing was false.
func TestGossipKeyStillEncryptsAfterUpgrade(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		unverified := func(g *node.Gossip) { g.Key, g.AcceptUnencrypted, g.SendUnencrypted = []byte(clusterKey), true, true }
		c := newKeyedCluster(t, withKey(clusterKey))
		c.Stop("a")
		c.plant("a", "members.json", fmt.Sprintf(`{"version":1,"left":false,"members":[{"name":"b","address":%q}]}`, c.address("b")))
		c.uses["a"] = unverified
		if _, err := c.TryStart("a"); err == nil || !strings.Contains(err.Error(), "remove that setting") {
			t.Fatalf("the start with unencrypted gossip: %v", err)
		}
		c.uses["a"] = withKey(clusterKey)
		c.awaitWrite(c.Start("a"))
		Eventually(t, "the saved members", func() error {
			text, err := os.ReadFile(filepath.Join(c.Config("a").Stores[0].Path, "members.json"))
			if !bytes.Contains(text, []byte("obeys_outgoing")) {
				return errors.Join(err, errors.New(string(text)))
			}
			return nil
		})
		c.restart(unverified, "a")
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
