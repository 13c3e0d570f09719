// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// newFillable is like newLAN with side disks. fill leaves too little free space on the disks of a server.
func newFillable(t *testing.T, servers int) (c *Cluster, fill func(name string)) {
	t.Helper()
	free := map[string]*atomic.Int64{}
	c = New(t, Options{Servers: servers, Side: true, Configure: func(cfg *node.Config) {
		free[cfg.Node] = new(atomic.Int64)
		free[cfg.Node].Store(1 << 30)
		cfg.Disks = smallDisks{cfg.Disks, free[cfg.Node]}
		cfg.Timing = node.Timing{}
	}})
	c.Put("a", "k", "v")
	time.Sleep(3 * time.Second) // in virtual time, for the probes
	return c, func(name string) {
		free[name].Store(1 << 20)
		c.awaitStoreState(name, api.StoreShortOfSpace)
	}
}

func (c *Cluster) awaitStoreState(name string, want api.StoreState) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprintf("the store of %s to be %s", name, want), func() error {
		if got := c.Node(name).Stores().Stores[0].Condition; got.State != want {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
}

// The cluster is idle, so no acknowledgement shows the fault of the follower. Its disks are faster than those of the others.
func TestTransfersAvoidABadFollower(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	type action = func(c *Cluster, fill func(string), name string)
	fills := func(_ *Cluster, fill func(string), name string) { fill(name) }
	reasons := map[string]action{
		"stops":    func(c *Cluster, _ func(string), name string) { c.Stop(name) },
		"fills up": fills,
		"is asked": func(c *Cluster, _ func(string), name string) {
			if err := c.Node(name).TransferLeader(c.tb.Context(), "default", ""); err != nil {
				c.tb.Error(err)
			}
		},
	}
	faults := map[string]action{
		"dead":           func(c *Cluster, _ func(string), name string) { c.Kill(name) },
		"short of space": fills,
		"hung":           func(c *Cluster, _ func(string), name string) { c.Data(name).Freeze() },
		"blocked": func(c *Cluster, _ func(string), name string) {
			c.Data(name).Freeze()
			c.Side(name).Freeze()
		},
	}
	for reason, move := range reasons {
		for fault, begin := range faults {
			t.Run(reason+"/"+fault, func(t *testing.T) {
				t.Parallel()
				virtual.Test(t, func(t *testing.T) {
					c, fill := newFillable(t, 5)
					leader := c.Leader("default")
					bad, healthy := c.others(leader)[0], c.others(leader)[1:]
					for _, name := range healthy {
						c.Data(name).Slow(35 * time.Millisecond)
						c.Side(name).Slow(35 * time.Millisecond)
					}
					term := c.term()
					begin(c, fill, bad)
					move(c, fill, leader)
					start := time.Now()
					c.Put(healthy[0], "new", "v")
					took := time.Since(start)
					next := c.partition(healthy[0])
					if next.Leader == bad || next.Leader == leader || next.Term != term+1 || took > 500*time.Millisecond { // less than an election after silence
						t.Errorf("%s is bad, and %s leads after %d terms; a write took %v", bad, next.Leader, next.Term-term, took)
					}
				})
			})
		}
	}
}

// The test fails if a leader refuses new data before it has looked for a successor.
func TestFullLeadersCostNoWrite(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, fill := newFillable(t, 5)
		for i := range 2 {
			leader := c.Leader("default")
			fill(leader)
			c.Put(leader, fmt.Sprint("new", i), "v")
		}
		for _, name := range c.others(c.Leader("default")) {
			fill(name)
		}
		Eventually(t, "the leader to report its followers", func() error {
			problems := c.Node(c.Leader("default")).Stores().Problems
			if !strings.Contains(fmt.Sprint(problems), "voters without space") {
				return fmt.Errorf("%+v", problems)
			}
			return nil
		})
		c.keepsLeader(func() {
			fill(c.Leader("default"))
			if _, err := c.Node("a").Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "last"}); err == nil {
				t.Error("new data was accepted, although all disks are full")
			}
			time.Sleep(20 * time.Second)
		})
	})
}

// pauseDataDisks makes all data disks pause, with a second between two pauses, until stop is called.
func (c *Cluster) pauseDataDisks(pause time.Duration) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stopped.Load() {
			for _, name := range c.Names() {
				c.Data(name).Freeze()
			}
			time.Sleep(pause)
			c.Thaw()
			time.Sleep(time.Second)
		}
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// The pauses are too frequent for a failback.
func TestPausingDisksBlockNothing(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, pause := range []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond} {
		t.Run(pause.String(), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := newLAN(t, Options{Side: true})
				leader := c.Leader("default")
				c.putState(leader, "saved")
				archive := mustSave(t, c, leader)
				c.putState(leader, "newer")
				c.set(settings.ScrubInterval, "1s")
				c.startTraffic(leader)
				defer c.pauseDataDisks(pause)()
				c.awaitStoreState(leader, api.StoreSlow)
				time.Sleep(3 * time.Second) // in virtual time, for the scrub in progress
				resumed := time.Now()
				c.restore(leader, archive)
				c.awaitState("saved")
				Eventually(t, "a scrub", func() error {
					if s := c.integrity(leader); !s.LastScrub.After(resumed) {
						return fmt.Errorf("%+v", s)
					}
					return nil
				})
				if got := c.failoverOf(leader); got.SwitchCount != 1 {
					t.Errorf("the log has failed back: %+v", got)
				}
			})
		})
	}
}

func TestPeersRememberWhyAServerLeft(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: gossiping})
		c.set(settings.MaxSyncDuration, "4s")
		c.set(settings.MaxSyncExit, settings.ExitIfQuorum)
		client := c.clientOn(c.net.base, "web", "c")
		c.Data("a").Freeze()
		c.writeFor("c", 8*time.Second)
		if c.exited("a") == nil {
			t.Fatal("the stalled server has not exited")
		}
		c.awaitResponse(client, "/_status/cluster", `"kind":"lost_with_faulty_disk","severity":"critical","node":"a"`)
		c.Thaw()
		_ = c.Node("a").Shutdown(t.Context()) // it may repeat the error of its exit
		c.Start("a")
		c.awaitResponse(client, "/_status/cluster", `"status":"healthy"`)
		c.awaitResponse(client, "/_status/cluster", "stopped responding after it reported that its data disk hangs")
	})
}

// A transfer to a server whose disks hang waits for a second. A stall must not wait behind it, and every request must be answered.
func TestStallOvertakesRequestedTransfers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newLAN(t, Options{Servers: 5, Side: true})
		leader := c.Leader("default")
		blocked := c.others(leader)[0]
		c.Data(blocked).Freeze()
		c.Side(blocked).Freeze()
		var requests sync.WaitGroup
		for range 3 {
			requests.Go(func() {
				if err := c.Node(leader).TransferLeader(t.Context(), "default", blocked); err == nil {
					t.Error("leadership was transferred to a server whose disks hang")
				}
			})
		}
		time.Sleep(150 * time.Millisecond) // in virtual time, so that the first transfer starts just before the stall is noticed
		c.Data(leader).Freeze()
		c.Side(leader).Freeze()
		start := time.Now()
		c.Put(leader, "k", "v2")
		c.LeaderOther("default", leader)
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Errorf("%s was replaced after %v", leader, took)
		}
		requests.Wait()
	})
}

// Renaming the store has the effect of a lazy unmount. The test fails without damage.CheckStore.
func TestRepairDoesNotRecreateAStore(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: snapshotEvery(1000)})
		c.set(settings.ScrubInterval, "1s")
		name := c.Follower("default")
		path := c.Config(name).Stores[0].Path
		time.Sleep(3 * time.Second) // in virtual time, until the settings are cached in the store
		if err := os.Rename(path, path+".unmounted"); err != nil {
			t.Fatal(err)
		}
		c.awaitStoreState(name, api.StoreDamaged)
		for range 30 {
			c.Put(name, "k", "v")
		}
		time.Sleep(10 * time.Second) // for several attempts to take a snapshot and to repair
		if err := os.Rename(path+".unmounted", path); err != nil {
			t.Fatalf("the store cannot return to its place: %v", err)
		}
		c.awaitStoreState(name, api.StoreWorking)
	})
}
