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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// failoverOf is what a node says of its first store's log.
func (c *Cluster) failoverOf(name string) api.Failover {
	c.tb.Helper()
	return c.Node(name).Stores().Stores[0].Failover
}

// settle waits until every node's log writes to its primary and has all there.
func (c *Cluster) settle() {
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

// everywhere checks that every node has the keys k0 to k<n-1> with their values.
func (c *Cluster) everywhere(n int) {
	c.tb.Helper()
	for _, name := range c.names {
		Eventually(c.tb, "every acknowledged key on node "+name, func() error {
			for i := range n {
				if got := c.Get(name, fmt.Sprint("k", i), httpapi.Stale); got != fmt.Sprint("v", i) {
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
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	res, err := c.Node(c.Leader("default")).Apply(ctx, "default", kv.Command{Op: kv.OpSettings, Settings: map[string]*string{name: &value}})
	if err != nil || res.Code != kv.CodeOK {
		c.tb.Fatalf("setting %s to %s: %+v, %v", name, value, res, err)
	}
}

// The leader's data disk hangs, and then a follower's: writes are acknowledged
// all the while, and nothing is lost, also on the node whose
// disk hung, and after a restart. With failover disabled no write returns on
// the leader whose disk hangs, and the first Put runs into the test's patience.
func TestDataDiskHangs(t *testing.T) {
	t.Parallel()
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
					cfg.RaftLogStore.Backend, cfg.Timing.HandOverAfter = backend, time.Hour
				}})
				// Data disk and side are one disk here, which others use too: only the
				// hang is to be longer than the threshold.
				c.set(kv.SettingUnhealthyOpThreshold, "1s")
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
					c.settle()
					if got := c.failoverOf(sick); got.SwitchCount != before.SwitchCount+2 || got.SecondaryDurationNS == 0 {
						t.Errorf("afterwards: %+v", got)
					}
				}
				c.everywhere(written)
				for _, name := range c.Names() {
					c.Stop(name)
				}
				for _, name := range c.Names() {
					c.Start(name)
				}
				c.Leader("default")
				c.everywhere(written)
			})
		})
	}
}

// Both disks of the leader hang: another node leads and commits, the sick one
// is not elected whatever happens to the others, its own clients are served
// through the new leader, and it comes back as a follower by itself. With
// neither the watchdog nor failover.ErrStalled nobody else is elected while the
// followers hear heartbeats; each of the two alone passes, the watchdog sooner.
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
		put(sick) // its client waits for the new leader
		next := c.LeaderOther("default", sick)
		for range 50 {
			put(next)
			put(sick)
		}
		// The others agree on somebody else once more, and it is not the sick one.
		c.Stop(next)
		c.Start(next)
		if got := c.LeaderOther("default", sick); got == sick {
			t.Errorf("the node whose disks hang was elected")
		}
		put(next)
		c.Thaw()
		c.settle()
		Eventually(t, "the sick node is a follower that has everything", func() error {
			if s := State(c.Node(sick), "default"); s != "Follower" {
				return fmt.Errorf("it is a %s", s)
			}
			return nil
		})
		c.everywhere(written)
	})
}

// The one disk of a leader without a side hangs: another node leads and
// commits. With the watchdog taken out raft's heartbeats keep the leader in
// place, and the first Put runs into the test's patience.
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
				c.settle()
				c.everywhere(3)
			})
		})
	}
}

// The leader's one disk hangs, and nobody waits for it while both followers are well: writes are
// acknowledged by the same leader, whose log has none of them yet. With one follower left they wait. Seen to fail
// with answers that wait for the leader's own disk alone.
func TestLeadersDiskIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.set(kv.SettingUnhealthyOpThreshold, "1h") // or leadership goes elsewhere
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
		done := make(chan error, 1) // one, by the write
		go func() {
			_, err := c.Node(leader).Apply(context.Background(), "default", kv.Command{Op: kv.OpPut, Key: "k20", Value: []byte("v20")})
			done <- err
		}()
		select {
		case err := <-done:
			t.Fatalf("one server of three has the write, which ended with %v", err)
		case <-time.After(time.Second):
		}
		c.Thaw()
		if err := <-done; err != nil {
			t.Error(err)
		}
		c.Start(stopped)
		c.everywhere(21)
	})
}

// A leader whose one disk hangs goes on with its followers until it is given up on. Whoever takes over then has all that
// the others have, though writes never stop: the first election elects it. Seen to fail, at most attempts, with a
// follower that is told to stand while entries go on to the others.
func TestLeaderLeavesWhileWritesGoOn(t *testing.T) {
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
					_, _ = through.Apply(ctx, "default", kv.Command{Op: kv.OpPut, Key: fmt.Sprint("w", i), Value: []byte("v")}) // what counts is the election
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

// A leader whose log has been on its side for a while hands over to a node
// whose disk is well. Without the hand-over it leads until the disk is back.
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
		c.settle()
		c.everywhere(3)
	})
}

// A follower whose log failed goes on with replication (upstream's wedge with
// two requests in flight): over TCP, with both backends.
func TestFollowersLogFails(t *testing.T) {
	t.Parallel() // in real time: the fault was seen over TCP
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
			// A log fails back only after seconds without a call that takes half the threshold.
			c.set(kv.SettingUnhealthyOpThreshold, "4s")
			c.settle()
			c.everywhere(30)
		})
	}
}

// The settings turn failover off and on while the cluster runs: with a
// threshold above max_sync_duration a hang is not helped, and status says so.
func TestFailoverOffAndOn(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		leader := c.Leader("default")
		c.set(kv.SettingUnhealthyOpThreshold, "45s")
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
			t.Errorf("a log that is not to fail over did: %+v", f)
		}
		c.Data(leader).Thaw()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		leader = c.Leader("default")
		c.set(kv.SettingUnhealthyOpThreshold, "100ms")
		c.Data(leader).Freeze()
		c.Put(leader, "k1", "v1")
		c.Thaw()
		c.everywhere(2)
	})
}

// With a hedge of 0s every write is on both disks; any one of them may hang, and nobody waits for it.
func TestBothDisksAtOnce(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) { cfg.Timing.HandOverAfter = time.Hour }})
		c.set(kv.SettingUnhealthyOpThreshold, "1s") // only the hang is longer
		c.set(kv.SettingHedge, "0s")
		leader := c.Leader("default")
		Eventually(t, "every log at both disks", func() error {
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
		c.set(kv.SettingHedge, "auto")
		Eventually(t, "the side left alone", func() error {
			if f := c.failoverOf(leader); f.HedgeNS == 0 {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
		c.everywhere(2)
	})
}

// A side disk that is dead or not there stops no node that left nothing on it:
// its log runs without failover, says so, and fails over again once the disk is
// there.
func TestSideIsGone(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		c.Leader("default")
		c.Put("a", "k0", "v0")
		side := c.Config("a").Failover.Path
		c.Stop("a") // disarms it
		if err := os.Rename(side, side+".away"); err != nil {
			t.Fatal(err)
		}
		c.Start("a")
		c.Leader("default")
		c.Put("a", "k1", "v1")
		if f := c.failoverOf("a"); f.Off == "" || len(f.Sides) != 1 || f.Sides[0].Armed || f.Sides[0].Error == "" {
			t.Errorf("without its side: %+v", f)
		}
		if err := os.Rename(side+".away", side); err != nil {
			t.Fatal(err)
		}
		Eventually(t, "the side armed again", func() error {
			if f := c.failoverOf("a"); f.Off != "" || !f.Sides[0].Armed {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
		c.everywhere(2)
	})
}

// What was applied of the settings is known at the next start before the log
// is read.
func TestSettingsAreCached(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		const value = "45s"
		c.set(kv.SettingUnhealthyOpThreshold, value)
		Eventually(t, "the settings beside the store's identity", func() error {
			id, err := store.Read(c.Config("a").Stores[0].Path)
			if err == nil && id.Settings[kv.SettingUnhealthyOpThreshold] != value {
				err = fmt.Errorf("they are %v", id.Settings)
			}
			return err
		})
		c.Stop("a")
		for _, other := range []string{"b", "c"} {
			c.Stop(other)
		}
		c.Start("a") // alone: no leader, nothing is applied
		if f := c.failoverOf("a"); f.Off == "" {
			t.Errorf("failover is on: %+v", f)
		}
	})
}

// What a snapshot says of the settings holds for the log from the start, also
// where the cache beside the store is older. Seen to fail while the restore came
// before the log was known to the node.
func TestSettingsFromSnapshot(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
			cfg.Timing.SnapshotThreshold, cfg.Timing.TrailingLogs, cfg.Timing.SnapshotInterval = 20, 5, 20*time.Millisecond
		}})
		c.set(kv.SettingUnhealthyOpThreshold, "45s")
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
		c.Start("a") // alone: what it knows is in the snapshot
		if f := c.failoverOf("a"); f.Off == "" {
			t.Errorf("failover is on: %+v", f)
		}
	})
}
