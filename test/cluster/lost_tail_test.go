// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A disk that ignores flushes returns to the state of the last clean stop, so no file shows that a write was lost. It fails
// if restartGrace is 0.
func TestDiskReturnsToACleanStop(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		bad := c.Follower("default")
		c.Stop(bad)
		dir := c.Config(bad).Stores[0].Path
		if err := os.CopyFS(dir+".old", os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		away, good := c.Follower("default"), c.Leader("default")
		c.Start(bad)
		c.Stop(away)
		c.Put(good, "k", "v")
		c.killAll(bad, good)
		if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".old", dir)); err != nil {
			t.Fatal(err)
		}
		c.Start(away)
		time.Sleep(20 * virtualTiming.HeartbeatTimeout) // its own grace period is over
		back := time.Now().Add(virtualTiming.HeartbeatTimeout * 9 / 2)
		c.Start(bad)
		time.Sleep(time.Until(back))
		c.Start(good)
		if c.Get(bad, "k", node.Consistent) != "v" {
			t.Error("the acknowledged write was lost")
		}
	})
}

// A server that has just restarted does not wait for an absent voter before it helps to replace the leader. It fails if
// contact with a leader does not end the grace period.
func TestFailoverRightAfterARestart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
			cfg.Timing.HeartbeatTimeout = time.Second
			cfg.Timing.ElectionTimeout = time.Second
			cfg.Timing.LeaderLeaseTimeout = 500 * time.Millisecond
		}})
		c.Kill(c.Follower("default"))
		restarted, leader := c.Follower("default"), c.Leader("default")
		c.Kill(restarted)
		c.Start(restarted)
		time.Sleep(500 * time.Millisecond) // for a heartbeat, which permits an early election
		c.Kill(leader)
		killed := time.Now()
		c.Put(restarted, "k", "v")
		if took := time.Since(killed); took > 3*time.Second {
			t.Errorf("writes resumed after %v", took)
		}
	})
}

// crashWithBlankSides kills nodes and empties their side disks. It restores failover.json, because a log that is closed in
// this process disarms its side disk.
func (c *Cluster) crashWithBlankSides(names ...string) {
	c.tb.Helper()
	for _, name := range names {
		record := filepath.Join(c.Config(name).Stores[0].Path, "raft/default/failover.json")
		armed, err := os.ReadFile(record)
		c.Kill(name)
		err = errors.Join(err, os.WriteFile(record, armed, 0o600), os.RemoveAll(filepath.Join(c.Config(name).Failover.Path, "side")))
		if err != nil {
			c.tb.Fatal(err)
		}
	}
}

// One server that comes back with a blank side disk rejoins. If all do, they keep their data and wait for an operator.
func TestBlankSideDisks(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: snapshotEvery(1000)})
		c.setSetting(settings.ScrubInterval, "2s")
		c.Put("a", "k", "v")
		one := c.Follower("default")
		c.crashWithBlankSides(one)
		c.awaitRepair(one)

		c.crashWithBlankSides(c.Names()...)
		for _, name := range c.Names() {
			_, err := c.TryStart(name)
			if !errors.Is(err, failover.ErrSideMissing) || !strings.Contains(err.Error(), "operator accept-journal-loss") {
				t.Fatalf("starting %s: %v", name, err)
			}
		}
		for _, name := range c.Names() {
			if err := failover.AcceptJournalLoss(filepath.Join(c.Config(name).Stores[0].Path, "raft/default")); err != nil {
				t.Fatal(err)
			}
			c.Start(name)
		}
		if c.Get("a", "k", node.Consistent) != "v" {
			t.Error("the data was lost")
		}
	})
}
