// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// restoreDataDisks stops all servers. The named ones get the data disks that they had after the first three of six values, and
// journals with only the last.
func (c *Cluster) restoreDataDisks(names ...string) {
	c.tb.Helper()
	c.setSetting(settings.ScrubInterval, "2s")
	c.putMarked(0, 3)
	time.Sleep(time.Second) // for the writes in flight, in virtual time
	for _, name := range names {
		dir := c.Config(name).Stores[0].Path
		if err := os.CopyFS(dir+".volume", os.DirFS(dir)); err != nil {
			c.tb.Fatal(err)
		}
	}
	c.putMarked(3, 5)
	for _, name := range names {
		c.Data(name).Freeze()
	}
	c.putMarked(5, 6)
	c.killTogether(names...)
	for _, name := range names {
		dir := c.Config(name).Stores[0].Path
		if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".volume", dir)); err != nil {
			c.tb.Fatal(err)
		}
	}
}

// A restored server may have forgotten a vote, so it rejoins under a new ID. With a damaged entry too, it fails without
// checkCurrent of package refill.
func TestOneRestoredDataDisk(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged=", damaged), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Side: true})
				c.restoreDataDisks("a")
				if damaged {
					c.harmEntry("a", 0, flipBit)
				}
				c.startTogether("b", "c")
				c.awaitRepair("a")
				c.wantMarked(6, "a")
				if voters := c.voters("a"); slices.Contains(strings.Fields(voters), "a") {
					t.Errorf("it has kept its ID: the voters are %s", voters)
				}
				if problems := fmt.Sprint(c.Node("a").Stores().Problems); strings.Contains(problems, "corrupt file") {
					t.Error(problems)
				}
			})
		})
	}
}

// Restored servers name the one command that starts them. It fails if CorruptError calls every cause corrupt.
func TestAllDataDisksRestored(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		c.restoreDataDisks(c.Names()...)
		for _, name := range c.Names() {
			_, err := c.TryStart(name)
			text := fmt.Sprint(err)
			namesOne := strings.Count(text, "`holdfast ") == 1 && strings.Contains(text, "operator accept-journal-loss")
			if !errors.Is(err, vfs.ErrOlderStore) || !namesOne || strings.Contains(text, "corrupt") {
				t.Fatalf("starting %s: %v", name, err)
			}
			before, after, _ := strings.Cut(text, "accept-journal-loss")
			conditional := strings.Contains(before, "Start all other servers first") && strings.Contains(before, "Only if every server")
			if !conditional || !strings.Contains(after, "acknowledged writes") {
				t.Errorf("%s does not state the condition and the price of the consent: %v", name, err)
			}
		}
		for _, name := range c.Names() {
			if err := failover.AcceptJournalLoss(filepath.Join(c.Config(name).Stores[0].Path, "raft/default")); err != nil {
				t.Fatal(err)
			}
		}
		c.startTogether(c.Names()...)
		c.wantMarked(3, c.Names()...)
		c.Put("a", "k", "v")
	})
}
