// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var stallTime = flag.Duration("stall", time.Minute, "virtual duration of TestAllDataDisksStall; make test-long passes 1h")

// exited returns why a node has failed, or nil while it runs.
func (c *Cluster) exited(name string) error {
	select {
	case <-c.Node(name).Done():
		return c.Node(name).Wait()
	default:
		return nil
	}
}

// writeFor writes ten times per second through a node.
func (c *Cluster) writeFor(name string, long time.Duration) {
	c.tb.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for start := time.Now(); time.Since(start) < long; <-tick.C {
		c.Put(name, "k", "v")
	}
}

// All data disks stall for much longer than storage.max_sync_duration. No server exits and no write is late. A follower
// that was cut off catches up from the leader's journal. Afterwards the logs fail back under load and release the space.
func TestAllDataDisksStall(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		// Heartbeats and writes are rare, because their number determines how long the test takes.
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
			cfg.Timing = node.Timing{HeartbeatTimeout: time.Second, ElectionTimeout: time.Second, LeaderLeaseTimeout: time.Second, CommitTimeout: time.Second}
		}})
		leader, lagging := c.Leader("default"), c.Follower("default")
		const keys = 20
		interval := max(100*time.Millisecond, *stallTime/3600)
		// The backlog is twice the memory budget in the short form, and exceeds the journal's minimum in the long one.
		backlog := max(32<<20, int64(stallTime.Hours()*(failover.DefaultJournalBudget+32<<20)))
		padding := strings.Repeat("x", int(backlog/int64(*stallTime/interval)))
		written := 0
		write := func(long time.Duration) {
			t.Helper()
			tick := time.NewTicker(interval)
			defer tick.Stop()
			for end := time.Now().Add(long); time.Now().Before(end); <-tick.C {
				start := time.Now()
				c.Put(leader, fmt.Sprint("k", written%keys), fmt.Sprint(written, padding))
				if written++; time.Since(start) > 100*time.Millisecond {
					t.Fatalf("write %d took %v", written, time.Since(start))
				}
			}
		}
		write(time.Second)
		for _, name := range c.Names() {
			c.Data(name).Freeze()
		}
		write(time.Second)
		c.Isolate(lagging, true)
		const lag = 45 * time.Second // short enough to catch up from the log; a stalled Disk would not delay a snapshot
		write(lag)
		c.Isolate(lagging, false)
		write(*stallTime - lag)
		for _, name := range c.Names() {
			f := c.failoverOf(name)
			if err := c.exited(name); err != nil || !f.Outlasting || f.PendingBytes < backlog || f.Sides[0].TimeLeftNS <= 0 {
				t.Fatalf("node %s at the end of the stall: %v, %+v", name, err, f)
			}
		}

		c.Thaw()
		write(10 * time.Second)
		c.awaitFailback()
		for _, name := range c.Names() {
			Eventually(t, "a small journal on node "+name, func() error {
				files, err := filepath.Glob(filepath.Join(c.Config(name).Failover.Path, "side/*/*/*.jnl"))
				if len(files) > 5 {
					return fmt.Errorf("it has %d files", len(files))
				}
				return err
			})
			for i := written - keys; i < written; i++ {
				if got := c.Get(name, fmt.Sprint("k", i%keys), node.Stale); got != fmt.Sprint(i, padding) {
					t.Fatalf("node %s lacks write %d", name, i)
				}
			}
			if err := c.exited(name); err != nil || c.failoverOf(name).Outlasting {
				t.Errorf("node %s after the stall: %v, %+v", name, err, c.failoverOf(name))
			}
		}
	})
}

// With if-quorum, a stalled server exits only while the others have a healthy quorum, which it keeps checking.
func TestExitAtMaxSync(t *testing.T) {
	t.Parallel()
	const maxSync = 2 * time.Second
	for name, story := range map[string]func(c *Cluster, want func(exited ...string)){
		"the others are healthy": func(c *Cluster, want func(...string)) {
			c.Data("a").Freeze()
			want("a")
			c.Data("b").Freeze()
			want("a")
		},
		"another server stalls a moment later, and recovers first": func(c *Cluster, want func(...string)) {
			c.Data("a").Freeze()
			c.writeFor("c", maxSync/2)
			c.Data("b").Freeze()
			want()
			c.Data("b").Thaw()
			want("a")
		},
		"another server is down, and returns": func(c *Cluster, want func(...string)) {
			c.Stop("b")
			c.Data("a").Freeze()
			want()
			c.Start("b")
			want("a")
		},
		"the exit is unconditional": func(c *Cluster, want func(...string)) {
			c.Stop("b")
			c.Data("a").Freeze()
			want()
			c.set(settings.MaxSyncExit, settings.ExitAlways)
			Eventually(c.tb, "the exit", func() error {
				if err := c.exited("a"); !errors.Is(err, failover.ErrHung) {
					return fmt.Errorf("node a has the error %w", err)
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Side: true})
				c.set(settings.MaxSyncDuration, maxSync.String())
				c.set(settings.MaxSyncExit, settings.ExitIfQuorum)
				story(c, func(exited ...string) {
					t.Helper()
					c.writeFor("c", 3*maxSync)
					for _, name := range c.Names() {
						if c.nodes[name].node == nil {
							continue
						}
						if err := c.exited(name); errors.Is(err, failover.ErrHung) != slices.Contains(exited, name) {
							t.Fatalf("node %s has the error %v, and only %v should have exited", name, err, exited)
						}
					}
				})
			})
		})
	}
}
