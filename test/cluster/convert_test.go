// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestConversion converts every server to the other log backend and back, one at a time, with writes in between. A
// converted server remains a voter, because it keeps its ID and every entry that it acknowledged.
func TestConversion(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		c.Leader("default")
		written := 0
		write := func() {
			for range 20 {
				c.Put(c.Leader("default"), fmt.Sprint("k", written), fmt.Sprint(written))
				written++
			}
		}
		write()
		for _, backend := range []string{"boltdb", "wal"} {
			for _, name := range c.Names() {
				before := c.Node(name).Stores().Stores[0]
				c.Stop(name)
				c.Config(name).RaftLogStore.Backend = backend
				write() // the other servers keep committing
				c.Start(name)
				if is := c.Node(name).Stores().Stores[0]; is.EffectiveBackend != before.EffectiveBackend {
					t.Fatalf("%s: the backend changed from %s to %s without ConvertLog", name, before.EffectiveBackend, is.EffectiveBackend)
				}
				c.Stop(name)
				c.Config(name).ConvertLog = true
				c.Start(name)
				c.Config(name).ConvertLog = false
				is := c.Node(name).Stores()
				if is.Stores[0].EffectiveBackend != backend || len(is.Problems) > 0 {
					t.Fatalf("%s: converting %s to %s: got backend %s, problems %v", name, before.EffectiveBackend, backend, is.Stores[0].EffectiveBackend, is.Problems)
				}
				write()
			}
		}
		for i := range written {
			if got := c.Get(c.Leader("default"), fmt.Sprint("k", i), node.Consistent); got != fmt.Sprint(i) {
				t.Fatalf("k%d is %q", i, got)
			}
		}
	})
}

// TestConversionVerified checks that a converted log is verified against the leader's immediately, regardless of the
// verification interval.
func TestConversionVerified(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(c *node.Config) {
			c.RaftLogStore.Verification = options.Verification{Enabled: true, Interval: "1h"}
		}})
		c.Leader("default")
		for _, name := range []string{c.Follower("default"), c.Leader("default")} {
			c.Put(name, "k", name)
			c.Stop(name)
			c.Config(name).RaftLogStore.Backend, c.Config(name).ConvertLog = "boltdb", true
			c.Start(name)
			Eventually(t, "a report of "+name, func() error {
				if v := c.Node(name).Stores().Stores[0].Verification; v == nil || v.LastReport == nil {
					return errors.New("none yet")
				} else if v.LastReport.Result != "ok" {
					t.Fatalf("%+v", *v.LastReport)
				}
				return nil
			})
		}
	})
}

// TestConversionAfterAStall checks that the converted log includes entries that existed only on the side disk.
func TestConversionAfterAStall(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Side: true})
		c.Leader("default")
		c.Put("a", "before", "1")
		c.Data("a").Freeze()
		c.Put("a", "meanwhile", "2")
		// Copy the disks to capture the state that a crash would leave at this point.
		killed := storeDir(t)
		for _, dir := range []string{"a1", "a-side"} {
			if err := os.CopyFS(filepath.Join(killed, dir), os.DirFS(filepath.Join(c.dir, dir))); err != nil {
				t.Fatal(err)
			}
		}
		c.Data("a").Thaw()
		c.Stop("a")
		for _, dir := range []string{"a1", "a-side"} {
			if err := errors.Join(os.RemoveAll(filepath.Join(c.dir, dir)), os.Rename(filepath.Join(killed, dir), filepath.Join(c.dir, dir))); err != nil {
				t.Fatal(err)
			}
		}
		cfg := c.Config("a")
		cfg.RaftLogStore.Backend, cfg.ConvertLog = "boltdb", true
		c.Start("a")
		c.Leader("default")
		if is := c.Node("a").Stores().Stores[0].EffectiveBackend; is != "boltdb" {
			t.Errorf("got backend %s, want boltdb", is)
		}
		for key, want := range map[string]string{"before": "1", "meanwhile": "2"} {
			if got := c.Get("a", key, node.Consistent); got != want {
				t.Errorf("%s is %q", key, got)
			}
		}
	})
}

// TestConversionFails checks that a log that cannot be converted stays in use, and that the status reports the problem.
func TestConversionFails(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.Leader("default")
		c.Put("a", "k", "v")
		c.Stop("a")
		cfg := c.Config("a")
		cfg.RaftLogStore.Backend, cfg.ConvertLog, cfg.Disks = "boltdb", true, fullDisks{cfg.Disks}
		c.Start("a")
		c.Leader("default")
		is := c.Node("a").Stores()
		if is.Stores[0].EffectiveBackend != "wal" || len(is.Problems) != 1 || !strings.Contains(is.Problems[0].String(), "still uses wal instead of boltdb") {
			t.Errorf("%s, %v", is.Stores[0].EffectiveBackend, is.Problems)
		}
		if got := c.Get("a", "k", node.Consistent); got != "v" {
			t.Errorf("k is %q", got)
		}
	})
}

// fullDisks fails every conversion for lack of free space.
type fullDisks struct{ node.Disks }

func (fullDisks) ConvertLog(context.Context, string, logstore.Options) (logstore.Conversion, error) {
	return logstore.Conversion{}, logstore.ErrNoRoom
}
