// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const restoredKeys = 60 // about 10 KB each, so that a restore needs several parts

// putState writes restoredKeys keys whose values all start with word, which identifies the state.
func (c *Cluster) putState(name, word string) {
	c.tb.Helper()
	for i := range restoredKeys {
		c.Put(name, fmt.Sprintf("state/%02d", i), word+strings.Repeat(".", 10_000))
	}
}

// stateOf returns the word that putState wrote to a node's keys, and the index of the read. It returns an error if keys
// are missing or belong to different states.
func stateOf(n *node.Node) (word string, index uint64, err error) {
	a, _, err := n.Read(context.Background(), "default", kv.Query{Kind: kv.QueryList, Key: "state/"}, node.Stale)
	if err != nil {
		return "", 0, err
	}
	for _, e := range a.Entries {
		got, _, _ := strings.Cut(string(e.Value), ".")
		if word == "" {
			word = got
		}
		if got != word {
			return "", 0, fmt.Errorf("%s belongs to state %q, but other keys belong to %q", e.Key, got, word)
		}
	}
	if len(a.Entries) != restoredKeys {
		return "", 0, fmt.Errorf("found %d keys of state %q", len(a.Entries), word)
	}
	return word, a.Index, nil
}

func (c *Cluster) awaitState(word string) {
	c.tb.Helper()
	for _, name := range c.names {
		Eventually(c.tb, "node "+name+" to have the state "+word, func() error {
			got, _, err := stateOf(c.Node(name))
			if err == nil && got != word {
				err = fmt.Errorf("got state %q", got)
			}
			return err
		})
	}
}

func (c *Cluster) restore(name string, archive []byte) {
	c.tb.Helper()
	if err := c.Node(name).Restore(context.Background(), bytes.NewReader(archive), node.RestoreOptions{}); err != nil {
		c.tb.Fatalf("restoring through node %s: %v", name, err)
	}
}

// onBothBackends runs test on a new cluster for each log backend.
func onBothBackends(t *testing.T, o Options, test func(*testing.T, *Cluster)) {
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			with := o
			with.Configure = func(cfg *node.Config) {
				cfg.RaftLogStore.Backend = backend
				if o.Configure != nil {
					o.Configure(cfg)
				}
			}
			virtual.Test(t, func(t *testing.T) { test(t, New(t, with)) })
		})
	}
}

// During a restore, readers on every node see either all the old keys or all the new ones, and the index never
// decreases. Settings are preserved. The test fails if the parts of a restore are applied directly to the live keys.
func TestRestoreIsAtomic(t *testing.T) {
	t.Parallel()
	onBothBackends(t, Options{}, func(t *testing.T, c *Cluster) {
		leader, follower := c.Leader("default"), c.Follower("default")
		c.set(settings.MaxSyncDuration, "33s")
		c.putState(leader, "saved")
		archive := mustSave(t, c, follower)
		c.putState(leader, "newer")
		c.awaitState("newer")
		stop := make(chan struct{})
		var readers sync.WaitGroup
		defer readers.Wait()
		defer close(stop)
		for _, name := range c.Names() {
			readers.Go(func() {
				seen, last := "newer", uint64(0)
				tick := time.NewTicker(2 * time.Millisecond) // leaves CPU time for the cluster
				defer tick.Stop()
				for {
					select {
					case <-stop:
						return
					case <-tick.C:
					}
					word, index, err := stateOf(c.Node(name))
					if err != nil || index < last || word == "newer" && seen != word {
						t.Errorf("node %s: %q at index %d after %q at %d: %v", name, word, index, seen, last, err)
						return
					}
					seen, last = word, index
				}
			})
		}
		c.restore(follower, archive)
		c.awaitState("saved")
		if got := c.Node(follower).Settings().Settings[settings.MaxSyncDuration]; got != "33s" {
			t.Errorf("the setting is %q", got)
		}
	})
}

// This test covers three bugs that Consul 1.15 had with restores on its WAL: a follower that never catches up,
// replication that stops, and a leader that panics. A follower is down during the restores and then needs a raft
// snapshot. Snapshots are frequent enough to be taken in the middle of a restore.
func TestReplicationAfterRestore(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	o := Options{Configure: func(c *node.Config) {
		c.Timing.SnapshotThreshold, c.Timing.TrailingLogs, c.Timing.SnapshotInterval = 4, 2, 5*time.Millisecond
	}}
	onBothBackends(t, o, func(t *testing.T, c *Cluster) {
		leader, away := c.Leader("default"), c.Follower("default")
		c.putState(leader, "saved")
		archive := mustSave(t, c, leader)
		c.putState(leader, "newer")
		c.Stop(away)
		for range 3 {
			c.restore(leader, archive)
		}
		c.Start(away)
		c.awaitState("saved")
		for round := range 2 {
			word := fmt.Sprint("after", round)
			c.putState(away, word)
			c.awaitState(word)
			c.Stop(c.Leader("default")) // other servers must be able to lead, and this one to restart
			c.restore(c.Leader("default"), archive)
			for _, name := range c.Names() {
				if c.nodes[name].node == nil {
					c.Start(name)
				}
			}
			c.awaitState("saved")
		}
		for _, name := range c.Names() {
			c.Stop(name)
		}
		for _, name := range c.Names() {
			c.Start(name)
		}
		c.Put(c.Leader("default"), "k", "v")
		c.awaitState("saved")
	})
}

// midpointReader reads an archive in small chunks and calls between once, after half of it has been read.
type midpointReader struct {
	r       *bytes.Reader
	between func()
}

func (s *midpointReader) Read(b []byte) (int, error) {
	if s.between != nil && s.r.Len() < int(s.r.Size())/2 {
		s.between()
		s.between = nil
	}
	return s.r.Read(b[:min(len(b), 512)])
}

// A restore completes even if the leader fails in the middle of it.
func TestRestoreAcrossElection(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	onBothBackends(t, Options{}, func(t *testing.T, c *Cluster) {
		leader, through := c.Leader("default"), c.Follower("default")
		c.putState(leader, "saved")
		archive := mustSave(t, c, leader)
		c.putState(leader, "newer")
		r := &midpointReader{r: bytes.NewReader(archive), between: func() { c.Kill(leader) }}
		if err := c.Node(through).Restore(t.Context(), r, node.RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		c.Start(leader)
		c.awaitState("saved")
	})
}

// While the data disks hang and the logs are on their small side disks, a restore waits but ordinary writes do not.
func TestRestoreWaitsForDisks(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		leader := c.Leader("default")
		c.putState(leader, "saved")
		archive := mustSave(t, c, leader)
		c.putState(leader, "newer")
		for _, name := range c.Names() {
			c.Data(name).Freeze()
		}
		c.Put(leader, "k", "v")
		c.awaitStoreState(leader, api.StoreStalled)
		done := make(chan error, 1)
		go func() {
			done <- c.Node(leader).Restore(context.Background(), bytes.NewReader(archive), node.RestoreOptions{})
		}()
		select {
		case err := <-done:
			t.Fatalf("the restore did not wait for the data disks: %v", err)
		case <-time.After(2 * time.Second): // long enough for several attempts
		}
		c.Put(leader, "k", "v")
		c.Thaw()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		c.awaitState("saved")
	})
}

// Restoring a damaged archive, or an archive of another cluster, fails and leaves the state unchanged.
func TestRestoreRefuses(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		c.putState(leader, "saved")
		archive := mustSave(t, c, leader)
		c.putState(leader, "newer")
		turned := bytes.Clone(archive)
		turned[len(turned)-100] ^= 1
		for name, tc := range map[string]struct {
			r    io.Reader
			o    node.RestoreOptions
			want error
		}{
			"flipped bit":          {bytes.NewReader(turned), node.RestoreOptions{}, node.ErrBadArchive},
			"truncated":            {bytes.NewReader(archive[:len(archive)-1]), node.RestoreOptions{}, node.ErrBadArchive},
			"not an archive":       {strings.NewReader("text"), node.RestoreOptions{}, node.ErrBadArchive},
			"the connection broke": {io.MultiReader(bytes.NewReader(archive[:len(archive)/2]), broken{}), node.RestoreOptions{}, errBroken},
			"no such partition":    {bytes.NewReader(archive), node.RestoreOptions{Partition: "p2"}, node.ErrRefused},
		} {
			if err := c.Node(leader).Restore(t.Context(), tc.r, tc.o); !errors.Is(err, tc.want) {
				t.Errorf("%s: %v", name, err)
			}
		}
		c.awaitState("newer")

		// A cluster with a different ID and size accepts the archive only with OtherCluster.
		other := New(t, Options{Servers: 1, ID: "5f1d3c52-0000-4000-8000-000000000002"})
		n := other.Node(other.Leader("default"))
		if err := n.Restore(t.Context(), bytes.NewReader(archive), node.RestoreOptions{}); !errors.Is(err, node.ErrRefused) {
			t.Errorf("restoring another cluster's archive: got %v, want ErrRefused", err)
		}
		if err := n.Restore(t.Context(), bytes.NewReader(archive), node.RestoreOptions{OtherCluster: true}); err != nil {
			t.Error(err)
		}
		other.awaitState("saved")
	})
}

var errBroken = errors.New("broken")

type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, errBroken }

// For each key, a restore is linearizable like any other write, even while the leader is isolated. It undoes no write
// that was acknowledged after it, and a retried write is not applied both before and after it.
func TestRestoreIsLinearizable(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		saved := map[string]int{"k0": 70, "k1": 71}
		for k, v := range saved {
			c.Put(leader, k, strconv.Itoa(v))
		}
		archive := mustSave(t, c, leader)
		h := &history{begun: time.Now()}
		for k, v := range saved {
			h.ops = append(h.ops, porcupine.Operation{ClientId: 1 + v, Input: register{k, v}, Output: 0, Return: 0})
		}
		stop := make(chan struct{})
		var clients sync.WaitGroup
		for i := range 6 {
			n := c.Node(c.Names()[i%3])
			clients.Go(func() { h.client(n, i, node.Consistent, stop) })
		}
		for i := range 8 {
			through := c.Node(c.Names()[i%3])
			if i%4 == 3 {
				leader := c.Leader("default")
				c.Isolate(leader, true)
				time.AfterFunc(100*time.Millisecond, func() { c.Isolate(leader, false) })
			}
			call := h.now()
			err := through.Restore(t.Context(), bytes.NewReader(archive), node.RestoreOptions{})
			end := h.now()
			if errors.Is(err, node.ErrOutcomeUnknown) {
				end = int64(time.Hour)
			} else if err != nil {
				t.Errorf("restore %d: %v", i, err)
				continue
			}
			h.mu.Lock()
			for k, v := range saved {
				h.ops = append(h.ops, porcupine.Operation{ClientId: 1000 + 100*i + v, Input: register{k, v}, Call: call, Output: 0, Return: end})
			}
			h.mu.Unlock()
		}
		close(stop)
		clients.Wait()
		if result, info := porcupine.CheckOperationsVerbose(registers, h.ops, 30*time.Second); result != porcupine.Ok {
			t.Errorf("the history of %d operations: %v\n%v", len(h.ops), result, info)
		}
	})
}
