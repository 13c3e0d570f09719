// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// failoverOf returns the failover status of a node's first store.
func (c *Cluster) failoverOf(name string) api.Failover {
	c.tb.Helper()
	return c.Node(name).Stores().Stores[0].Failover
}

// awaitFailback waits until every node's log writes to its primary and has no pending operations.
func (c *Cluster) awaitFailback() {
	c.tb.Helper()
	Eventually(c.tb, "every log back on its primary", func() error {
		for _, name := range c.names {
			if f := c.failoverOf(name); f.Active != "primary" || f.Pending != 0 {
				return fmt.Errorf("node %s writes to its %s, %d operations are pending", name, f.Active, f.Pending)
			}
		}
		return nil
	})
}

// awaitKeysOnAllNodes checks that every node has the keys k0 to k<n-1> with their values.
func (c *Cluster) awaitKeysOnAllNodes(n int) {
	c.tb.Helper()
	for _, name := range c.names {
		Eventually(c.tb, "every acknowledged key on node "+name, func() error {
			for i := range n {
				if got := c.Get(name, fmt.Sprint("k", i), node.Stale); got != fmt.Sprint("v", i) {
					return fmt.Errorf("k%d is %q", i, got)
				}
			}
			return nil
		})
	}
}

// set changes a cluster setting.
func (c *Cluster) set(name, value string) {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	res, err := c.Node(c.Leader("default")).Apply(ctx, "default", kv.Command{Op: kv.OpSettings, Settings: map[string]*string{name: &value}})
	if err != nil || res.Code != kv.CodeOK {
		c.tb.Fatalf("setting %s to %s: %+v, %v", name, value, res, err)
	}
}

// The leader's data disk hangs, and then a follower's. Writes are acknowledged throughout, and no node loses any of
// them, even after a restart. With failover disabled, no write returns on the leader whose disk hangs, and the first
// Put times out.
func TestDataDiskHangs(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
					cfg.RaftLogStore.Backend, cfg.Timing.HandOverAfter = backend, time.Hour
				}})
				// The data and side directories share one physical disk with other tests. Raise the threshold so that
				// only the injected hang exceeds it.
				c.set(settings.UnhealthyOpThreshold, "1s")
				written := 0
				for _, sick := range []string{c.Leader("default"), c.Follower("default")} {
					before := c.failoverOf(sick)
					if before.Active != "primary" || len(before.Sides) != 1 || !before.Sides[0].Armed || before.Off != "" {
						t.Fatalf("before the hang: %+v", before)
					}
					c.Data(sick).Freeze()
					hung := func() bool { return c.failoverOf(sick).Active == "secondary" }
					for start := written; written < start+200 || !hung(); written++ {
						c.Put(c.Names()[written%3], fmt.Sprint("k", written), fmt.Sprint("v", written))
					}
					if got := c.failoverOf(sick); got.SwitchCount != before.SwitchCount+1 || got.LastSwitch == nil || got.Pending == 0 || got.HungNS == 0 {
						t.Errorf("while it hangs: %+v", got)
					}
					c.Data(sick).Thaw()
					c.awaitFailback()
					if got := c.failoverOf(sick); got.SwitchCount != before.SwitchCount+2 || got.SecondaryDurationNS == 0 {
						t.Errorf("afterwards: %+v", got)
					}
				}
				c.awaitKeysOnAllNodes(written)
				for _, name := range c.Names() {
					c.Stop(name)
				}
				for _, name := range c.Names() {
					c.Start(name)
				}
				c.Leader("default")
				c.awaitKeysOnAllNodes(written)
			})
		})
	}
}

// Both disks of the leader hang, and another node takes over. The stalled node is never elected, serves its clients
// through the new leader, and rejoins as a follower automatically.
//
// Without both the watchdog and failover.ErrStalled, no other node is elected, because the followers still receive
// heartbeats. Either mechanism alone passes the test, and the watchdog reacts sooner.
func TestBothDisksHang(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		sick := c.Leader("default")
		c.Put(sick, "k0", "v0")
		c.Data(sick).Freeze()
		c.Side(sick).Freeze()
		written := 1
		put := func(through string) {
			c.Put(through, fmt.Sprint("k", written), fmt.Sprint("v", written))
			written++
		}
		put(sick) // waits for the new leader
		next := c.LeaderOther("default", sick)
		for range 50 {
			put(next)
			put(sick)
		}
		// Force another election, which the stalled node must not win.
		c.Stop(next)
		c.Start(next)
		if got := c.LeaderOther("default", sick); got == sick {
			t.Errorf("the node whose disks hang was elected")
		}
		put(next)
		c.Thaw()
		c.awaitFailback()
		Eventually(t, "the stalled node to become a follower", func() error {
			if s := State(c.Node(sick), "default"); s != "Follower" {
				return fmt.Errorf("its state is %s", s)
			}
			return nil
		})
		c.awaitKeysOnAllNodes(written)
	})
}

// The only disk of a leader without a side disk hangs, and another node takes over. Without the watchdog, raft's
// heartbeats keep the leader in place and the first Put times out.
func TestOnlyDiskHangs(t *testing.T) {
	t.Parallel()
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: func(cfg *node.Config) { cfg.RaftLogStore.Backend = backend }})
				sick := c.Leader("default")
				c.Put(sick, "k0", "v0")
				c.Data(sick).Freeze()
				c.Put(sick, "k1", "v1")
				next := c.LeaderOther("default", sick)
				c.Put(next, "k2", "v2")
				c.Thaw()
				c.awaitFailback()
				c.awaitKeysOnAllNodes(3)
			})
		})
	}
}

// The leader's only disk hangs. While both followers are healthy, the same leader acknowledges writes that its own log
// does not have yet. With only one follower, writes wait. The test fails if responses always wait for the leader's own
// disk.
func TestLeadersDiskIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.set(settings.UnhealthyOpThreshold, "1h") // otherwise leadership is transferred
		leader := c.Leader("default")
		c.Data(leader).Freeze()
		for i := range 20 {
			c.Put(leader, fmt.Sprint("k", i), fmt.Sprint("v", i))
		}
		if s := State(c.Node(leader), "default"); s != "Leader" || c.Data(leader).Held() == 0 {
			t.Errorf("the node with the hanging disk is a %s; %d of its writes hang", s, c.Data(leader).Held())
		}
		stopped := c.Follower("default")
		c.Stop(stopped)
		done := make(chan error, 1)
		go func() {
			_, err := c.Node(leader).Apply(context.Background(), "default", kv.Command{Op: kv.OpPut, Key: "k20", Value: []byte("v20")})
			done <- err
		}()
		select {
		case err := <-done:
			t.Fatalf("the write returned %v although only one of three servers has it", err)
		case <-time.After(time.Second):
		}
		c.Thaw()
		if err := <-done; err != nil {
			t.Error(err)
		}
		c.Start(stopped)
		c.awaitKeysOnAllNodes(21)
	})
}

// A leader whose only disk hangs keeps committing through its followers until it has to step down. Its successor must
// be as up to date as the other follower, even though writes never stop, so that it wins the first election. The test
// usually fails if the successor starts its election while entries are still being replicated to the others.
func TestStalledLeaderStepsDownUnderLoad(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		sick := c.Leader("default")
		term := func(name string) uint64 {
			for _, p := range c.Node(name).Stores().Stores[0].Partitions {
				return p.Term
			}
			return 0
		}
		before := term(sick)
		ctx, stop := context.WithCancel(context.Background())
		var writers sync.WaitGroup
		for i := range 16 {
			through := c.Node(c.Names()[i%3])
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = through.Apply(ctx, "default", kv.Command{Op: kv.OpPut, Key: fmt.Sprint("w", i), Value: []byte("v")}) // only the election matters
				}
			})
		}
		c.Data(sick).Freeze()
		next := c.LeaderOther("default", sick)
		if got := term(next); got != before+1 {
			t.Errorf("it took %d elections", got-before)
		}
		stop()
		c.Thaw()
		writers.Wait()
	})
}

// A leader whose log has been on its side disk for HandOverAfter transfers leadership to a node with a healthy disk.
// Without the transfer, it would lead until the disk recovers.
func TestHandOver(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) { cfg.Timing.HandOverAfter = 300 * time.Millisecond }})
		sick := c.Leader("default")
		c.Data(sick).Freeze()
		c.Put(sick, "k0", "v0")
		next := c.LeaderOther("default", sick)
		c.Put(sick, "k1", "v1")
		if got := c.failoverOf(sick); got.Active != "secondary" {
			t.Errorf("node %s: %+v", sick, got)
		}
		c.Put(next, "k2", "v2")
		c.Thaw()
		c.awaitFailback()
		c.awaitKeysOnAllNodes(3)
	})
}

// Replication to a follower resumes after its log returns an error, over TCP and with both backends. Upstream raft gets
// stuck in this case with two requests in flight.
func TestFollowersLogFails(t *testing.T) {
	tier.Costly(t)
	t.Parallel() // in real time: the bug occurs over TCP
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			c := New(t, Options{Side: true, Configure: func(cfg *node.Config) { cfg.RaftLogStore.Backend = backend }})
			leader, sick := c.Leader("default"), c.Follower("default")
			for i := range 30 {
				if i%10 == 5 {
					c.Data(sick).Fail(errors.New("input/output error"))
				}
				c.Put(leader, fmt.Sprint("k", i), fmt.Sprint("v", i))
			}
			// A log fails back only after several seconds in which no call takes half the threshold.
			c.set(settings.UnhealthyOpThreshold, "4s")
			c.awaitFailback()
			c.awaitKeysOnAllNodes(30)
		})
	}
}

// Settings disable and enable failover at run time. With a threshold above max_sync_duration, a hang does not cause a
// failover, and the status reports that failover is off.
func TestFailoverOffAndOn(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		leader := c.Leader("default")
		c.set(settings.UnhealthyOpThreshold, "45s")
		for _, name := range c.Names() {
			Eventually(t, "failover off on node "+name, func() error {
				if f := c.failoverOf(name); f.Off == "" {
					return fmt.Errorf("%+v", f)
				}
				return nil
			})
		}
		before := c.failoverOf(leader).HedgeCount
		c.Data(leader).Freeze()
		done := make(chan error, 1)
		go func() {
			_, err := c.Node(leader).Apply(context.Background(), "default", kv.Command{Op: kv.OpPut, Key: "k0", Value: []byte("v0")})
			done <- err
		}()
		Eventually(t, "a write that hangs with the disk", func() error {
			if c.Data(leader).Held() == 0 {
				return errors.New("no call on the disk hangs")
			}
			return nil
		})
		if f := c.failoverOf(leader); f.Active != "primary" || f.HedgeCount != before {
			t.Errorf("the log failed over although failover is off: %+v", f)
		}
		c.Data(leader).Thaw()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		leader = c.Leader("default")
		c.set(settings.UnhealthyOpThreshold, "100ms")
		c.Data(leader).Freeze()
		c.Put(leader, "k1", "v1")
		c.Thaw()
		c.awaitKeysOnAllNodes(2)
	})
}

// With a hedge of 0s, every write goes to both disks, so either disk may hang without delaying writes.
func TestZeroHedgeWritesBothDisks(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) { cfg.Timing.HandOverAfter = time.Hour }})
		c.set(settings.UnhealthyOpThreshold, "1s") // only the injected hang exceeds this
		c.set(settings.Hedge, "0s")
		leader := c.Leader("default")
		Eventually(t, "every log to write to both disks", func() error {
			for _, name := range c.Names() {
				if f := c.failoverOf(name); f.HedgeNS != 0 {
					return fmt.Errorf("node %s: %+v", name, f)
				}
			}
			return nil
		})
		for i, hang := range []*Disk{c.Side(leader), c.Data(leader)} {
			hang.Freeze()
			c.Put(leader, fmt.Sprint("k", i), fmt.Sprint("v", i))
			hang.Thaw()
		}
		c.set(settings.Hedge, "auto")
		Eventually(t, "the hedge delay to be restored", func() error {
			if f := c.failoverOf(leader); f.HedgeNS == 0 {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
		c.awaitKeysOnAllNodes(2)
	})
}

// A node starts despite a dead or missing side disk, provided that it left no data on that disk. Its log runs without
// failover and reports this, and failover is armed again when the disk returns.
func TestMissingSideDisk(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		c.Leader("default")
		c.Put("a", "k0", "v0")
		side := c.Config("a").Failover.Path
		c.Stop("a") // disarms the side disk
		if err := os.Rename(side, side+".away"); err != nil {
			t.Fatal(err)
		}
		c.Start("a")
		c.Leader("default")
		c.Put("a", "k1", "v1")
		if f := c.failoverOf("a"); f.Off == "" || len(f.Sides) != 1 || f.Sides[0].Armed || f.Sides[0].Error == "" {
			t.Errorf("without its side disk: %+v", f)
		}
		if err := os.Rename(side+".away", side); err != nil {
			t.Fatal(err)
		}
		Eventually(t, "the side disk to be armed again", func() error {
			if f := c.failoverOf("a"); f.Off != "" || !f.Sides[0].Armed {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
		c.awaitKeysOnAllNodes(2)
	})
}

// Applied settings are cached, so that they take effect at the next start before the log is read.
func TestSettingsAreCached(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		const value = "45s"
		c.set(settings.UnhealthyOpThreshold, value)
		Eventually(t, "the settings to be cached in the store's identity file", func() error {
			id, err := store.Read(c.Config("a").Stores[0].Path)
			if err == nil && id.Settings[settings.UnhealthyOpThreshold] != value {
				err = fmt.Errorf("the cached settings are %v", id.Settings)
			}
			return err
		})
		c.Stop("a")
		for _, other := range []string{"b", "c"} {
			c.Stop(other)
		}
		c.Start("a") // without a leader, no entries are applied
		if f := c.failoverOf("a"); f.Off == "" {
			t.Errorf("failover is on: %+v", f)
		}
	})
}

// Settings in a snapshot apply to the log from startup, even if the store's settings cache is older. The test fails if
// the snapshot is restored before the node has a reference to the log.
func TestSettingsFromSnapshot(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
			cfg.Timing.SnapshotThreshold, cfg.Timing.TrailingLogs, cfg.Timing.SnapshotInterval = 20, 5, 20*time.Millisecond
		}})
		c.set(settings.UnhealthyOpThreshold, "45s")
		for i := range 100 {
			c.Put("a", fmt.Sprint("k", i), fmt.Sprint("v", i))
		}
		dir := c.Config("a").Stores[0].Path
		Eventually(t, "a snapshot", func() error {
			found, err := filepath.Glob(filepath.Join(dir, "raft/default/snapshots/*/state.bin"))
			if err == nil && len(found) == 0 {
				err = errors.New("none")
			}
			return err
		})
		for _, name := range c.Names() {
			c.Stop(name)
		}
		if err := store.CacheSettings(dir, nil); err != nil {
			t.Fatal(err)
		}
		c.Start("a") // without a leader, the snapshot is the only source of settings
		if f := c.failoverOf("a"); f.Off == "" {
			t.Errorf("failover is on: %+v", f)
		}
	})
}
