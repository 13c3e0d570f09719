// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// fastReplacement shortens the timeouts so that lost servers are replaced quickly.
func fastReplacement(c *node.Config) {
	c.Timing.ReplaceAfter, c.Timing.SettleFor = 300*time.Millisecond, 100*time.Millisecond
}

// blank replaces a stopped node's first store with an empty one. The old store is kept with the suffix ".lost".
func (c *Cluster) blank(name string) {
	c.tb.Helper()
	cfg := c.Config(name)
	s := &cfg.Stores[0]
	if err := os.Rename(s.Path, s.Path+".lost"); err != nil {
		c.tb.Fatal(err)
	}
	s.ID += "x"
	if err := store.Create(s.Path, store.Identity{Cluster: cfg.Cluster, ClusterID: c.id, Node: name, NodeID: cfg.NodeID, StoreID: s.ID}); err != nil {
		c.tb.Fatal(err)
	}
}

// partition returns the status of a node's first partition.
func (c *Cluster) partition(name string) api.Partition {
	return c.Node(name).Stores().Stores[0].Partitions[0]
}

// voters returns the space-separated IDs of the voters in a node's raft configuration.
func (c *Cluster) voters(name string) string {
	conf, err := c.Node(name).RaftConfiguration("default")
	if err != nil {
		c.tb.Fatal(err)
	}
	var ids []string
	for _, s := range conf.Servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return strings.Join(ids, " ")
}

// wantNoQuorum fails the test if a consistent read through a node succeeds within two seconds, which is enough for many
// elections.
func (c *Cluster) wantNoQuorum(name string) {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if a, _, err := c.Node(name).Read(ctx, "default", kv.Query{Kind: kv.QueryGet, Key: "k"}, node.Consistent); err == nil {
		c.tb.Errorf("a consistent read succeeded without a quorum: %+v", a)
	}
}

// When two of five servers are down for a long time, they are demoted, and the cluster then survives the loss of a
// third. Returning servers are promoted automatically. Without demotion the test fails, because two of five voters are
// not a quorum.
func TestDemotedWhileAway(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
			fastReplacement(cfg)
			cfg.Timing.DemoteAfter = 300 * time.Millisecond
		}})
		c.Put(c.Leader("default"), "k", "v1")
		away := []string{c.Follower("default")}
		c.Stop(away[0])
		away = append(away, c.Follower("default"))
		c.Stop(away[1])
		votes := func(want int) {
			t.Helper()
			Eventually(t, fmt.Sprintf("%d voters", want), func() error {
				if voters := c.voters(c.Leader("default")); strings.Count(voters, " ")+1 != want {
					return errors.New("the voters are " + voters)
				}
				return nil
			})
		}
		votes(3)
		third := c.Follower("default")
		c.Stop(third)
		c.Put(c.Leader("default"), "k", "v2")
		for _, name := range append(away, third) {
			c.Start(name)
		}
		votes(5)
		if got := c.Get(away[0], "k", node.Consistent); got != "v2" {
			t.Errorf("k is %q", got)
		}
	})
}

// A new node can join a running cluster only after the other servers have it in their server lists, because they reject
// authenticated peers that are not listed. Without SetServers the test fails with "node \"d\" is not in the list of
// servers".
func TestNewNode(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, _, _ := secure(t, Options{Servers: 4, Absent: "d"}, func(cfg *node.Config) {
			fastReplacement(cfg)
			if cfg.Node != "d" {
				cfg.Servers = cfg.Servers[:3]
			}
		})
		leader := c.Leader("default")
		c.Put(leader, "k", "v")
		c.Start("d")
		c.wantNoQuorum("d")
		if voters := c.voters(leader); voters != "a b c" {
			t.Fatalf("voters before d is listed: got %s, want a b c", voters)
		}
		for _, name := range c.Names() {
			if err := c.Node(name).SetServers(c.Config("d").Servers); err != nil {
				t.Fatal(err)
			}
		}
		Eventually(t, "the new node to vote", func() error {
			if voters := c.voters(c.Leader("default")); strings.Count(voters, " ") != 3 {
				return errors.New("the voters are " + voters)
			}
			return nil
		})
		if got := c.Get("d", "k", node.Consistent); got != "v" {
			t.Errorf("k is %q", got)
		}
		if err := c.Node("a").SetServers(c.Config("d").Servers[1:]); !errors.Is(err, node.ErrConfig) {
			t.Errorf("a list without the node itself: %v", err)
		}
	})
}

// A running server, even the leader, requests its own demotion when the server list makes it a non-voter, and its
// promotion when the list makes it a voter again.
func TestVotesChange(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 4, Configure: fastReplacement})
		for range 2 {
			leader := c.Leader("default")
			c.Put(leader, "k", "v")
			for _, vote := range []bool{false, true} {
				list := slices.Clone(c.servers)
				i := slices.IndexFunc(list, func(s node.Server) bool { return s.Name == leader })
				list[i].Voter = vote
				for _, name := range c.Names() {
					if err := c.Node(name).SetServers(list); err != nil {
						t.Fatal(err)
					}
				}
				Eventually(t, fmt.Sprintf("%s to vote: %t", leader, vote), func() error {
					if voters := c.voters(c.Leader("default")); strings.Contains(voters, leader) != vote {
						return errors.New("the voters are " + voters)
					}
					if waits := c.partition(leader).Waiting; waits != "" {
						return errors.New(waits)
					}
					return nil
				})
			}
		}
	})
}

// Only the leader removes a server on request. It never removes itself or a server that is needed for quorum. The
// removed server's engine exits when it learns of the removal.
func TestRemoveServer(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 4, Configure: fastReplacement})
		leader := c.Leader("default")
		c.Put(leader, "k", "v")
		gone := c.Follower("default")
		remove := func(at, id string) error {
			client, err := c.newAPI(api.Config{Addresses: []string{c.Node(at).HTTPAddr()}})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			return client.RemoveServer(t.Context(), "", id)
		}
		for at, id := range map[string]string{leader: leader, gone: leader} {
			if err := remove(at, id); !isConflict(err) {
				t.Errorf("%s removes %s: %v", at, id, err)
			}
		}
		Eventually(t, "the server to be removed", func() error { return remove(leader, gone) }) // the leader must first hear from all servers
		if err := remove(leader, gone); err != nil {
			t.Errorf("removing the server again: %v", err)
		}
		select {
		case <-c.Node(gone).Done():
		case <-time.After(waitTimeout):
			t.Error("the removed server's engine did not exit")
		}
		if voters := c.voters(leader); strings.Contains(voters, gone) || strings.Count(voters, " ") != 2 {
			t.Errorf("the voters are %s", voters)
		}
		var rest []string
		for _, name := range c.Names() {
			if name != gone && name != leader {
				rest = append(rest, name)
			}
		}
		c.Stop(rest[0])
		if err := remove(leader, rest[1]); err == nil {
			t.Error("the last responsive follower was removed")
		}
	})
}

// A server that lost its disk rejoins under a new ID, first as a non-voter and then as a voter, after which another
// server may fail. The operator only has to restart it.
func TestLostDisk(t *testing.T) {
	t.Parallel()
	for what, lose := range map[string]func(c *Cluster, name string){
		"the disk": (*Cluster).blank,
		"the log but not the snapshots": func(c *Cluster, name string) {
			dir := c.Config(name).Stores[0].Path
			if found, err := filepath.Glob(filepath.Join(dir, "raft/default/snapshots/*/state.bin")); err != nil || len(found) == 0 {
				c.tb.Errorf("there are no snapshots (%v)", err)
			}
			if err := os.RemoveAll(filepath.Join(dir, "raft/default/wal")); err != nil {
				c.tb.Fatal(err)
			}
		},
	} {
		t.Run(what, func(t *testing.T) { virtual.Test(t, func(t *testing.T) { lostDisk(t, lose) }) })
	}
}

func lostDisk(t *testing.T, lose func(c *Cluster, name string)) {
	c := New(t, Options{Stores: 2, Configure: func(cfg *node.Config) {
		fastReplacement(cfg)
		cfg.Timing.SnapshotThreshold, cfg.Timing.SnapshotInterval = 10, 20*time.Millisecond
	}})
	leader := c.Leader("default")
	lost := c.Follower("default")
	for range 50 {
		c.Put(leader, "k", "v")
	}
	Eventually(t, "a snapshot", func() error {
		found, err := filepath.Glob(filepath.Join(c.Config(lost).Stores[0].Path, "raft/default/snapshots/*/state.bin"))
		if err == nil && len(found) == 0 {
			err = errors.New("none yet")
		}
		return err
	})
	c.Stop(lost)
	lose(c, lost)
	c.Start(lost)
	Eventually(t, "the new server to vote", func() error {
		voters := c.voters(leader)
		if strings.Count(voters, " ") != 2 || !strings.Contains(voters, lost+".") {
			return fmt.Errorf("voters are %s; it waits for %q", voters, c.partition(lost).Waiting)
		}
		return nil
	})
	if got := c.Get(lost, "k", node.Consistent); got != "v" {
		t.Errorf("k is %q", got)
	}
	third := ""
	for _, name := range c.Names() {
		if name != leader && name != lost {
			third = name
		}
	}
	c.Kill(third)
	c.Put(lost, "k", "w") // committed by the leader and the new server only

	// The server keeps its new ID after a restart.
	voters := c.voters(leader)
	c.Stop(lost)
	c.Start(lost)
	c.Put(lost, "k", "x")
	if got := c.voters(leader); got != voters {
		t.Errorf("voters were %s and are %s", voters, got)
	}
}

// An emptied server at its previous address serves long before ReplaceAfter has passed. The test fails if
// quorum.Next ignores the address.
func TestEmptiedServerReturnsQuickly(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) { cfg.Timing.ReplaceAfter = time.Hour }})
		c.Put(c.Leader("default"), "k", "v")
		lost := c.Follower("default")
		c.Stop(lost)
		c.blank(lost)
		c.Start(lost)
		Eventually(t, "the new server to be ready", func() error {
			if p := c.partition(lost); p.NotReady != "" || p.Keys != 1 {
				return fmt.Errorf("it has %d keys, and waits for %q", p.Keys, p.Waiting)
			}
			return nil
		})
	})
}

// A lost disk reappears after its server was replaced. An engine started on that disk must exit and report the
// replacement.
func TestFoundDisk(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: fastReplacement})
		leader := c.Leader("default")
		lost := c.Follower("default")
		c.Stop(lost)
		c.blank(lost)
		c.Start(lost)
		Eventually(t, "the new server to vote", func() error {
			if voters := c.voters(leader); strings.Count(voters, " ") != 2 || !strings.Contains(voters, lost+".") {
				return fmt.Errorf("voters are %s", voters)
			}
			return nil
		})
		c.Stop(lost)
		s := &c.Config(lost).Stores[0]
		s.Path, s.ID = s.Path+".lost", strings.TrimSuffix(s.ID, "x")
		c.nodes[lost].disks.add(s.Path)
		n, err := c.TryStart(lost)
		if err == nil { // it started before learning of the replacement
			select {
			case <-n.Done():
				err = n.Wait()
			case <-time.After(waitTimeout):
			}
		}
		if err == nil || !strings.Contains(err.Error(), "was replaced by server "+lost+".") {
			t.Errorf("the old store's engine exited with %v", err)
		}
	})
}

// If one server of a new cluster does not start, the others bootstrap without it, provided that their stores are marked
// as new. When the missing server starts, it votes immediately under its original ID. It does not wait to be replaced
// as a lost server.
func TestNewClusterWithoutOne(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Unused: true, Absent: "c"})
		c.Put("a", "k", "v")
		c.Start("c")
		c.Stop("b")
		c.Put("c", "k", "w") // committed by a and c only
		if got := c.voters("a"); got != "a b c" {
			t.Errorf("voters are %s", got)
		}
		id, err := store.Read(c.Config("c").Stores[0].Path)
		if err != nil || id.New || id.ServerID != "" {
			t.Errorf("%+v %v", id, err)
		}
	})
}

// A server starts with an empty store, as if its disk were not mounted, while the only other server with the latest
// writes is down. The blank server has lost writes that it acknowledged, so the cluster must not make progress until
// the other server returns.
func TestBlankServerDoesNotVote(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: fastReplacement})
		leader := c.Leader("default")
		forgets := c.Follower("default")
		behind := ""
		for _, name := range c.Names() {
			if name != leader && name != forgets {
				behind = name
			}
		}
		c.Stop(behind)
		c.Put(leader, "k", "acknowledged")
		c.Stop(leader)
		c.Stop(forgets)
		c.blank(forgets)
		c.Start(forgets)
		c.Start(behind)
		Eventually(t, "the blank server to detect its data loss", func() error {
			if id, err := store.Read(c.Config(forgets).Stores[0].Path); err != nil || id.ServerID == "" {
				return fmt.Errorf("its identity is %+v, %w", id, err)
			}
			return nil
		})
		c.wantNoQuorum(behind)
		c.Start(leader)
		if got := c.Get(behind, "k", node.Consistent); got != "acknowledged" {
			t.Errorf("k is %q", got)
		}
	})
}

// A store is restored from an older copy. The server learns from the leader how far its log once reached, and then the
// leader stops. The server must not vote for a candidate that lacks entries it once acknowledged.
func TestOlderCopy(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		older := c.Follower("default")
		behind := ""
		for _, name := range c.Names() {
			if name != leader && name != older {
				behind = name
			}
		}
		c.Put(leader, "k", "old")
		path := c.Config(older).Stores[0].Path
		c.Stop(older)
		copied := filepath.Join(t.TempDir(), "copy")
		if err := os.CopyFS(copied, os.DirFS(path)); err != nil {
			t.Fatal(err)
		}
		c.Start(older)
		c.Stop(behind)
		c.Put(leader, "k", "acknowledged")
		c.Stop(older)
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(path, os.DirFS(copied)); err != nil {
			t.Fatal(err)
		}
		c.HelloOnly(leader, older, true) // it learns its former log position, but receives no entries
		c.Start(older)
		Eventually(t, "the outdated copy to be detected", func() error {
			if w := c.partition(older).Waiting; !strings.Contains(w, "outdated copy") {
				return fmt.Errorf("it waits for %q", w)
			}
			return nil
		})
		c.Stop(leader)
		c.HelloOnly(leader, older, false)
		c.Start(behind)
		c.wantNoQuorum(behind)
		c.Start(leader)
		if got := c.Get(behind, "k", node.Consistent); got != "acknowledged" {
			t.Errorf("k is %q", got)
		}
		Eventually(t, "the older copy to catch up", func() error {
			if w := c.partition(older).Waiting; w != "" {
				return fmt.Errorf("it waits for %q", w)
			}
			return nil
		})
	})
}

// A server crashed during its first bootstrap, after writing raft's term but before the first entry. If the term were
// mistaken for an existing log, the cluster would never elect a leader.
func TestInterruptedBootstrap(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		first := true
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			if !first {
				return
			}
			first = false
			dir := filepath.Join(cfg.Stores[0].Path, "raft", "default")
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			s, _, err := logstore.Open(dir, logstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(s.SetUint64([]byte("CurrentTerm"), 1), s.Close()); err != nil {
				t.Fatal(err)
			}
		}})
		c.Leader("default")
	})
}

// All servers change their addresses together, so no leader can replicate the change. They find each other through
// their new server lists, and the raft configuration is then updated.
func TestAllAddressesChange(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Put(c.Leader("default"), "k", "v")
		for _, name := range c.Names() {
			c.Stop(name)
		}
		ports := c.net.freePorts(t, len(c.servers))
		moved := slices.Clone(c.servers)
		for i := range moved {
			moved[i].Address = net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[i]))
			c.net.names[moved[i].Address] = moved[i].Name
		}
		for i, name := range c.Names() {
			cfg := c.Config(name)
			cfg.Servers, cfg.ServerPort, cfg.AdvertiseAddress = moved, ports[i], moved[i].Address
			c.Start(name)
		}
		leader := c.Leader("default")
		if got := c.Get(leader, "k", node.Consistent); got != "v" {
			t.Errorf("k is %q", got)
		}
		Eventually(t, "the configuration to have the new addresses", func() error {
			conf, err := c.Node(leader).RaftConfiguration("default")
			if err != nil {
				return err
			}
			for i, s := range conf.Servers {
				if s.Address != moved[i].Address {
					return fmt.Errorf("%s is at %s", s.ID, s.Address)
				}
			}
			return nil
		})
		// An upgrade and a recovery both depend on which servers respond. This fails if Handle.Servers does not locate them.
		for _, name := range c.Names() {
			Eventually(t, name+" to reach all servers", func() error {
				l, err := c.Node(name).Level(t.Context(), "default")
				if err == nil && l.Known == 0 {
					err = fmt.Errorf("the servers support the levels %v", l.Servers)
				}
				return err
			})
		}
	})
}

// Unless its store is marked as new, a server waits for all listed servers before it bootstraps. It can be stopped
// while it waits, and bootstraps after the missing server is removed from the list.
func TestBootstrapWaitsForAllServers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		late := true
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			fastReplacement(cfg)
			if late {
				cfg.Servers = append(slices.Clone(cfg.Servers), node.Server{Name: "b", Address: "127.0.0.1:1", Voter: true})
			}
		}})
		Eventually(t, "the server to wait for the other", func() error {
			if p := c.partition("a"); p.State != "Waiting" || !strings.Contains(p.Waiting, "Silent: b at") {
				return fmt.Errorf("%s: %s", p.State, p.Waiting)
			}
			return nil
		})
		c.Stop("a") // while it is waiting
		late = false
		c.Start("a")
		c.Leader("default")
	})
}

// Leadership can be transferred to a named server or to any server. Only the leader accepts the request, and it rejects
// a target that is not a voter.
func TestTransferLeader(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 3, Configure: fastReplacement})
		leader := c.Leader("default")
		c.Put(leader, "k", "v")
		to := c.Follower("default")
		ask := func(at, id string) error {
			client, err := c.newAPI(api.Config{Addresses: []string{c.Node(at).HTTPAddr()}})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			return client.TransferLeader(t.Context(), "", id)
		}
		for at, id := range map[string]string{leader: "nobody", to: leader} {
			if err := ask(at, id); !isConflict(err) {
				t.Errorf("transfer from %s to %s: got %v, want a refusal", at, id, err)
			}
		}
		Eventually(t, "the transfer to the named server", func() error { return ask(leader, to) }) // the target must catch up first
		if now := c.Leader("default"); now != to {
			t.Errorf("%s leads, not %s", now, to)
		}
		Eventually(t, "the transfer to any server", func() error { return ask(to, "") })
		if now := c.Leader("default"); now == to {
			t.Errorf("%s is still the leader", now)
		}
		c.Put(to, "k", "v2")
	})
}

// isConflict reports whether a node refused a request because of the cluster's state.
func isConflict(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status == http.StatusConflict
}
