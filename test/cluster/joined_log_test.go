// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// Status names the disk of a server that has joined, and whose log is then empty. The test fails without recordJoin.
func TestEmptiedLogOfJoinedServer(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: fastReplacement})
		c.Put(c.Leader("default"), "k", "v")
		name := c.Follower("default")
		c.Stop(name)
		c.blank(name)
		Eventually(t, "the new server to be ready", c.Start(name).Ready)
		if got := c.Get(name, "k", node.Stale); got != "v" {
			t.Fatalf("k is %q", got)
		}
		c.Stop(name)

		path := c.Config(name).Stores[0].Path
		dir := filepath.Join(path, "raft/default")
		if err := os.RemoveAll(filepath.Join(dir, "wal")); err != nil {
			t.Fatal(err)
		}
		empty, _, err := logstore.Open(dir, logstore.Options{})
		if err == nil {
			err = empty.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		n := c.Start(name)
		Eventually(t, "status to name the disk", func() error {
			if !namesFile(n, "corrupt_files_kept", path) {
				return errors.New("it reports no loss")
			}
			return nil
		})
	})
}
