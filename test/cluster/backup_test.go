// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// The leader takes a backup, all nodes report it, and the next leader finds it. The test fails if every node takes
// backups, or if a new leader does not list the destination.
func TestBackups(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := New(t, Options{Stores: 2})
		first := c.Leader("default")
		c.Leader("p2")
		c.Put(first, "k", "v")
		on := func(to string) {
			t.Helper()
			for _, name := range c.Names() {
				if n := c.nodes[name].node; n != nil {
					if err := n.SetBackup(options.Backup{Destination: to}); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		all := func(what string, is func(*api.Backup) bool) {
			t.Helper()
			Eventually(t, what, func() error {
				for _, name := range c.Names() {
					if n := c.nodes[name].node; n != nil {
						if b := n.Stores().Backup; b == nil || !is(b) {
							return fmt.Errorf("node %s reports %+v", name, b)
						}
					}
				}
				return nil
			})
		}
		on("file://" + dir)
		backups := func() []string {
			found, err := filepath.Glob(filepath.Join(dir, "test-5f1d3c52-*.snap"))
			if err != nil {
				t.Fatal(err)
			}
			return found
		}
		Eventually(t, "the first backup", func() error {
			if len(backups()) == 0 {
				return errors.New("no backup exists")
			}
			return nil
		})
		b, err := os.ReadFile(backups()[0])
		if err != nil {
			t.Fatal(err)
		}
		if m, keys := keysOf(t, b); !keys["k"] || len(m.Partitions) != 2 || m.Node != first {
			t.Errorf("%+v has %v", m, keys)
		}

		c.Stop(first)
		c.LeaderOther("default", first)
		on("file:///none") // forces the destination to be listed again
		all("the missing directory to be reported", func(b *api.Backup) bool { return strings.Contains(b.Error, "no such file or directory") })
		for _, name := range c.Names() {
			if n := c.nodes[name].node; n != nil && !strings.Contains(fmt.Sprint(n.Stores().Problems), "the cluster is not backed up") {
				t.Errorf("node %s does not report the failed backup: %v", name, n.Stores().Problems)
			}
		}
		on("file://" + dir)
		all("the previous leader's backup to be reported", func(b *api.Backup) bool {
			return b.Last != nil && b.Last.SizeBytes > 0 && b.Count == 1 && b.Error == "" && !b.NextAt.IsZero()
		})
		if len(backups()) != 1 {
			t.Errorf("the new leader took another backup: %v", backups())
		}
		on("")
	})
}

// An engine refuses to start with an invalid backup destination, and the error does not reveal its credentials.
func TestBackupRefused(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.Stop("a")
		c.Config("a").Backup.Destination = "s3://key:secret@bucket"
		if _, err := c.TryStart("a"); !errors.Is(err, node.ErrConfig) || strings.Contains(err.Error(), "secret") {
			t.Errorf("start: got %v, want ErrConfig without the credentials", err)
		}
	})
}

// Retention never removes a backup from before a recovery or a total loss, and listing still finds it.
func TestBackupsOutliveTheirLineage(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		to := options.Backup{Destination: "file://" + t.TempDir(), RetainCount: 1}
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.Backup = to }})
		for i, lose := range []func(){
			func() {},
			func() { c.putPeers("a", c.peers("a")) },
			func() { c.blank("a") },
		} {
			c.Stop("a")
			lose()
			c.Start("a")
			Eventually(t, "one backup of each lineage", func() error {
				status := c.Node("a").Stores().Backup
				all, err := offline.Backups(t.Context(), to, "test", c.id)
				if err == nil && (len(all) != i+1 || status.Count != 1 || !status.NextAt.After(time.Now())) {
					err = fmt.Errorf("backups %v, status %+v", all, status)
				}
				return err
			})
		}
	})
}
