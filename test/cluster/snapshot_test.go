// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A follower loses power after a snapshot from the leader is renamed into place, but before the log that it replaces is
// removed. The follower must start with a log that ends before its snapshot, and catch up.
func TestPowerCutBehindSnapshot(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(c *node.Config) {
			c.Timing.SnapshotThreshold, c.Timing.TrailingLogs, c.Timing.SnapshotInterval = 50, 20, 20*time.Millisecond
		}})
		leader, behind := c.Leader("default"), c.Follower("default")
		caughtUp := func(want string) {
			t.Helper()
			Eventually(t, "the follower to catch up", func() error {
				if got := c.Get(behind, "k", node.Stale); got != want {
					return fmt.Errorf("k is %q", got)
				}
				return nil
			})
		}
		c.Put(leader, "k", "before")
		caughtUp("before")
		c.Stop(behind)
		dir := filepath.Join(c.Config(behind).Stores[0].Path, "raft", "default")
		old := filepath.Join(storeDir(t), "old")
		if err := os.CopyFS(old, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		for i := range 200 {
			c.Put(leader, "k", fmt.Sprint(i))
		}
		c.Start(behind)
		caughtUp("199")
		c.Stop(behind)

		// Recreate the state after that power cut: the old log with the new snapshot.
		snapshots := filepath.Join(dir, "snapshots")
		for _, err := range []error{
			os.RemoveAll(filepath.Join(old, "snapshots")),
			os.Rename(snapshots, filepath.Join(old, "snapshots")),
			os.RemoveAll(dir),
			os.CopyFS(dir, os.DirFS(old)),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		c.Start(behind)
		c.Put(leader, "k", "after")
		caughtUp("after")
	})
}
