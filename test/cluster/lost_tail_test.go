// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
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
		if c.Get(bad, "k", httpapi.Consistent) != "v" {
			t.Error("the acknowledged write was lost")
		}
	})
}

// A server that has just restarted does not wait for an absent voter before it helps to replace the leader. It fails if
// contact with a leader does not end the grace period.
func TestFailoverRightAfterARestart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 5})
		c.Kill(c.Follower("default"))
		restarted, leader := c.Follower("default"), c.Leader("default")
		c.Kill(restarted)
		c.Start(restarted)
		c.Kill(leader)
		killed := time.Now()
		c.Put(restarted, "k", "v")
		if took := time.Since(killed); took > 3*virtualTiming.HeartbeatTimeout {
			t.Errorf("writes resumed after %v", took)
		}
	})
}
