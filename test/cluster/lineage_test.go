// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// patient configures a node so that lost servers are replaced quickly, and so that requests wait for a recovery.
func patient(cfg *node.Config) {
	fastReplacement(cfg)
	cfg.RetryWindow = waitTimeout
}

// peers returns a peers.json that lists the named servers.
func (c *Cluster) peers(names ...string) string {
	var entries []map[string]string
	for _, s := range c.servers {
		if slices.Contains(names, s.Name) {
			entries = append(entries, map[string]string{"id": s.Name, "address": s.Address})
		}
	}
	text, _ := json.Marshal(entries) // strings only
	return string(text)
}

// replicate writes k and waits until the named servers have applied it.
func (c *Cluster) replicate(value string, names ...string) {
	c.tb.Helper()
	index := c.Put(names[0], "k", value).Index
	Eventually(c.tb, "the write to be applied", func() error {
		for _, name := range names {
			if c.partition(name).Index < index {
				return errors.New(name + " lacks it")
			}
		}
		return nil
	})
}

func (c *Cluster) killAll(names ...string) {
	c.tb.Helper()
	for _, name := range names {
		c.Kill(name)
	}
}

// awaitExit waits until a server exits with an error that contains text, and stops it.
func (c *Cluster) awaitExit(name, text string) {
	c.tb.Helper()
	n := c.Node(name)
	Eventually(c.tb, "server "+name+" to exit", func() error {
		select {
		case <-n.Done():
			return nil
		default:
			return errors.New("it is running")
		}
	})
	if err := n.Wait(); err == nil || !strings.Contains(err.Error(), text) {
		c.tb.Errorf("server %s exited with %v, want %q", name, err, text)
	}
	c.Stop(name)
}

func (c *Cluster) wantValue(name, want string) {
	c.tb.Helper()
	if got := c.Get(name, "k", node.Consistent); got != want {
		c.tb.Errorf("k = %q through %s, want %q", got, name, want)
	}
}

// peers.json on one survivor recovers both, with the writes that only the other one has.
func TestRecoveryReachesAllSurvivors(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, _, _ := secure(t, Options{Servers: 5}, patient)
		c.replicate("old", "a", "b")
		before := c.partition("a").Lineage
		c.Kill("a")
		c.replicate("only b has it", "b")
		c.killAll("c", "d", "e")
		path := filepath.Join(c.Config("a").Stores[0].Path, "raft", "peers.json") // as in Consul's guide
		if err := os.WriteFile(path, []byte("\ufeff"+c.peers("a", "b")+"\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.awaitNoLeader("b")
		c.Start("a")
		for _, name := range []string{"a", "b"} {
			c.awaitVoters(name, "a b")
			c.Stop(name)
			c.Start(name)
			c.Leader("default")
			c.wantValue(name, "only b has it")
		}
		if a, b := c.partition("a"), c.partition("b"); a.Lineage == before || a.Lineage != b.Lineage || a.Recoveries != 1 {
			t.Errorf("lineage %q before the recovery; after it: %+v, %+v", before, a, b)
		}
		c.blank("c")
		c.Start("c")
		c.Leader("default")
		c.replicate("c has joined", "a", "c")
	})
}

// The abandoned servers return and elect a leader before they reach the recovered one.
func TestAbandonedServersCannotFork(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: patient})
		c.replicate("old", "a", "b", "c")
		c.killAll("a", "b", "c")
		c.putPeers("a", c.peers("a"))
		c.Start("a")
		c.Put("a", "k", "recovered")
		c.Isolate("a", true)
		c.Start("b")
		c.Start("c")
		Eventually(t, "the abandoned servers to reach a higher term", func() error {
			leader := c.LeaderOther("default", "a")
			if c.partition(leader).Term > c.partition("a").Term {
				return nil
			}
			return errors.Join(errors.New("not yet"), c.Node(leader).TransferLeader(t.Context(), "default", ""))
		})
		c.Put("b", "k", "forked")
		c.Isolate("a", false)
		const abandoned = "the cluster was recovered without this server"
		c.awaitExit("b", abandoned)
		c.awaitExit("c", abandoned)
		c.wantValue("a", "recovered")

		c.Kill("a")
		if _, err := c.TryStart("b"); err == nil || !strings.Contains(err.Error(), abandoned) {
			t.Fatalf("an abandoned server starts while the recovered one is down: %v", err)
		}
		c.putPeers("b", c.peers("b")) // its data is still there for an operator who needs it
		c.Start("b")
		c.wantValue("b", "forked")
	})
}

// A disk of an earlier cluster with the same configuration does not join the current one.
func TestStoreOfEarlierBootstrap(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: patient})
		c.replicate("earlier", "c")
		earlier := c.Config("c").Stores[0]
		c.killAll(c.Names()...)
		for _, name := range c.Names() {
			c.blank(name)
			c.Start(name)
		}
		c.replicate("current", "a", "b", "c")
		c.Stop("c")
		if err := errors.Join(os.RemoveAll(earlier.Path), os.Rename(earlier.Path+".lost", earlier.Path)); err != nil {
			t.Fatal(err)
		}
		c.Config("c").Stores[0] = earlier
		c.Isolate("c", true)
		c.Start("c")
		c.Isolate("c", false)
		c.awaitExit("c", "another bootstrap or recovery")
		c.wantValue("a", "current")
	})
}

// A recovery waits for all listed servers, and is canceled if a server that it would abandon comes back.
func TestRecoveryIsCanceled(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: patient})
		c.replicate("v", "a", "b", "c")
		c.killAll(c.Names()...)
		path := c.putPeers("a", c.peers("a", "b"))
		c.Start("a")
		Eventually(t, "the status to name the missing server", func() error {
			if p := c.Node("a").Stores().Problems; !strings.Contains(fmt.Sprint(p), "waiting for b") {
				return fmt.Errorf("problems: %v", p)
			}
			return nil
		})
		c.Start("c")
		c.Leader("default")
		c.wantValue("a", "v")
		if _, err := os.Stat(path + ".unused"); err != nil || c.voters("a") != "a b c" {
			t.Errorf("voters %q, file: %v", c.voters("a"), err)
		}
	})
}

// A server that is configured without a vote recovers alone, and admits a voter that takes over.
func TestNonVoterRecovers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 2, Configure: func(cfg *node.Config) {
			patient(cfg)
			cfg.Servers = withVoters(cfg.Servers, "a")
		}})
		c.replicate("v", "a", "b")
		c.killAll("a", "b")
		c.putPeers("b", c.peers("b"))
		c.Start("b")
		c.wantValue("b", "v")
		c.blank("a")
		c.Start("a")
		c.LeaderOther("default", "b")
		c.wantValue("a", "v")
	})
}

// Earlier versions ignored raft/peers.json. A file that is left from that time must not start a recovery.
func TestLeftoverPeersFile(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: patient})
		c.replicate("v", "a")
		c.killAll(c.Names()...)
		root := c.Config("a").Stores[0].Path
		id, err := store.Read(root)
		if err != nil {
			t.Fatal(err)
		}
		id.Level = 0 // those versions recorded neither a level nor a lineage
		if err := store.Rewrite(root, id); err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join(root, "raft")
		path := filepath.Join(dir, "peers.json")
		if err := errors.Join(os.Remove(filepath.Join(dir, "default", "lineage.json")), os.WriteFile(path, []byte(c.peers("a")), 0o600)); err != nil {
			t.Fatal(err)
		}
		c.Start("a")
		c.Stop("a")
		if err := os.Rename(path+".unused", path); err != nil {
			t.Fatal(err)
		}
		c.Start("a")
		c.wantValue("a", "v")
	})
}
