// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// inVirtualTime runs a test in virtual time, in which a busy machine causes no election and no timeout. The test must not be
// parallel, because it limits the process to one thread: the race detector can crash if two threads fire timers of
// the same bubble at once (go.dev/issue/78156).
func inVirtualTime(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	cluster.InVirtualTime(t, f)
}

// startSettled starts a cluster, and waits until every server is ready and has all servers in its catalog. A fault then finds
// every server bootstrapped, and none of the leader's registrations in flight.
func startSettled(t *testing.T, opts cluster.Options) *cluster.Cluster {
	t.Helper()
	c := cluster.New(t, opts)
	for _, name := range c.Names() {
		cluster.Eventually(t, "server "+name+" to settle", func() error {
			if nodes := c.Node(name).NodesHealth(); len(nodes) != len(c.Names()) {
				return fmt.Errorf("its catalog has %v", nodes)
			}
			return c.Node(name).Ready()
		})
	}
	return c
}

// TestTailBeyondSnapshot covers a leader that was partitioned and has uncommitted entries beyond the snapshot that it
// later receives. Raft still assumes that these entries exist after the snapshot has replaced its log. Without a fix,
// it rejects every append and receives the same snapshot forever.
func TestTailBeyondSnapshot(t *testing.T) {
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := startSettled(t, cluster.Options{Configure: func(cfg *node.Config) {
					cfg.RaftLogStore.Backend, cfg.Timing.TrailingLogs = backend, 1
				}})
				old := c.Leader("default")
				c.Put(old, "k", "v")
				c.Isolate(old, true)
				for range 60 {
					c.Node(old).Raft("default").Apply(kv.AppendBatchHeader(nil), 0)
				}
				next := c.LeaderOther("default", old)
				for i := range 5 {
					c.Put(next, "k", fmt.Sprint(i))
				}
				leader := c.Node(next).Raft("default")
				if err := leader.Snapshot().Error(); err != nil {
					t.Fatal(err)
				}
				if tail, end := c.Node(old).Raft("default").LastIndex(), leader.LastIndex(); tail <= end {
					t.Fatalf("the old leader's log ends at %d, the new one's at %d", tail, end)
				}
				c.Isolate(old, false)
				cluster.Eventually(t, "the old leader to catch up", func() error {
					if got := c.Get(old, "k", node.Stale); got != "4" {
						return fmt.Errorf("k is %q", got)
					}
					return nil
				})
				c.Put(next, "k", "after")
				cluster.Eventually(t, "the old leader to follow", func() error {
					if got := c.Get(old, "k", node.Stale); got != "after" {
						return fmt.Errorf("k is %q", got)
					}
					return nil
				})
			})
		})
	}
}

// TestServersAfterStall removes a server while the leader is partitioned and both of its disks hang. The other servers
// elect a new leader and never see the removal, which exists only in the old leader's raft state. The old leader must
// discard it.
func TestServersAfterStall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{Side: true})
		sick := c.Leader("default")
		removed := c.Follower("default")
		c.Put(sick, "k", "v")
		c.Data(sick).Freeze()
		c.Side(sick).Freeze()
		c.Isolate(sick, true)
		c.Node(sick).Raft("default").RemoveServer(raft.ServerID(removed), 0, 0)
		cluster.Eventually(t, "the append to time out", func() error {
			if d := c.Node(sick).Stalled("default"); d < 500*time.Millisecond {
				return fmt.Errorf("it hangs for %v", d)
			}
			return nil
		})
		next := c.LeaderOther("default", sick)
		c.Put(next, "k", "without it")
		c.Thaw()
		c.Isolate(sick, false)
		agree := func(when string) {
			t.Helper()
			cluster.Eventually(t, "all servers to agree on who they are, "+when, func() error {
				if got := c.Get(sick, "k", node.Stale); got != when {
					return fmt.Errorf("k is %q", got)
				}
				for _, name := range c.Names() {
					var servers []raft.ServerID
					for _, s := range c.Node(name).Raft("default").GetConfiguration().Configuration().Servers {
						servers = append(servers, s.ID)
					}
					if d := cmp.Diff([]raft.ServerID{"a", "b", "c"}, servers); d != "" {
						return fmt.Errorf("node %s: %s", name, d)
					}
				}
				return nil
			})
		}
		c.Put(next, "k", "after the stall")
		agree("after the stall")
		c.Stop(sick)
		c.Start(sick)
		c.Put(next, "k", "after a restart")
		agree("after a restart")
	})
}
