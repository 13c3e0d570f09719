// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// nextSegment is the free space below which a data disk with hardly any data refuses more.
const nextSegment = 64 << 20

// evidenceIn returns the sorted names and the size of the files that repairs have kept below some directories.
func evidenceIn(dirs ...string) (names []string, bytes int64) {
	for _, dir := range dirs {
		_ = filepath.Walk(dir, func(path string, info fs.FileInfo, _ error) error {
			if info != nil && !info.IsDir() && strings.Contains(path[len(dir):], "corrupt") {
				names = append(names, info.Name())
				bytes += info.Size()
			}
			return nil
		})
	}
	slices.Sort(names)
	return names, bytes
}

// evidenceDisks reports a data disk whose free space is reduced by the evidence on it.
type evidenceDisks struct {
	node.Disks
	store string
	free  *atomic.Int64
}

func (d evidenceDisks) Size(dir string) (total, free int64, err error) {
	if !strings.HasPrefix(dir, d.store) {
		return 1 << 30, 1 << 30, nil
	}
	_, bytes := evidenceIn(d.store)
	return 1 << 30, d.free.Load() - bytes, nil
}

// evidenceCluster returns a cluster, and the free space of node a's data disk without its evidence.
func evidenceCluster(t *testing.T) (*Cluster, *atomic.Int64) {
	t.Helper()
	free := new(atomic.Int64)
	free.Store(1 << 30)
	return compactedCluster(t, Options{Side: true, Configure: func(cfg *node.Config) {
		if cfg.Node == "a" {
			cfg.Disks = evidenceDisks{cfg.Disks, cfg.Stores[0].Path, free}
		}
	}}), free
}

func (c *Cluster) awaitEvidence(name string, want ...string) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprint("the evidence to be ", want), func() error {
		if namesFile(c.Node(name), "other", "takes no new data") {
			c.tb.Fatalf("node %s refuses data: %v", name, c.Node(name).Stores().Problems)
		}
		got, _ := evidenceIn(c.Config(name).Stores[0].Path, c.Config(name).Failover.Path)
		if !slices.Equal(got, want) {
			return fmt.Errorf("it is %v", got)
		}
		return nil
	})
}

// After a rejoin, only the damaged file is kept, and only while it costs no write. The repair stays in the status.
func TestEvidenceGivesWay(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, free := evidenceCluster(t)
		c.Stop("a")
		if err := os.Truncate(filepath.Join(c.Config("a").Stores[0].Path, "raft/default/failover.json"), 8<<20); err != nil {
			t.Fatal(err)
		}
		c.awaitRepair("a")
		c.awaitEvidence("a", "corrupt.json", "failover.json", "lineage.json")
		free.Store(nextSegment + 4<<20)
		c.awaitEvidence("a", "corrupt.json", "lineage.json")
		c.wantIntact("a")
		if kept := c.integrity("a").Evidence; len(kept) != 1 {
			t.Errorf("the status lists the repairs %v", kept)
		}
	})
}

func TestRepairWithoutSpaceForEvidence(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, free := evidenceCluster(t)
		free.Store(nextSegment + 1<<20)
		time.Sleep(time.Second) // for the next budget, in virtual time
		c.corrupt("a", lineageFile, flipBit)
		c.awaitRepair("a")
		c.awaitEvidence("a")

		c.Stop("a")
		dir := filepath.Join(c.Config("a").Stores[0].Path, "raft/default")
		if err := os.Truncate(filepath.Join(dir, "failover.json"), 8<<20); err != nil {
			t.Fatal(err)
		}
		Eventually(t, "the rejoin", func() error { return c.supervise("a") })
		if names, bytes := evidenceIn(c.Config("a").Stores[0].Path); bytes > 1<<20 {
			t.Errorf("the server starts next to %d bytes in %v", bytes, names)
		}
		c.awaitRepair("a")
		c.wantIntact("a")
	})
}

// Data that was set aside stays, even on a full disk, unless a leader of its lineage is known.
func TestLastCopyIsKept(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		opts, free := small(Options{})
		c, other := New(t, opts), New(t, Options{Servers: 1})
		c.Put("a", "k", "v")
		other.Put("a", "k", "v")
		for _, name := range c.Names() {
			c.Stop(name)
		}
		other.Stop("a")
		setAside := func(from *Cluster, stamp string) (exists func() error) {
			to := filepath.Join(c.Config("a").Stores[0].Path, "corrupt", stamp+"-default", "default")
			if err := os.CopyFS(to, os.DirFS(filepath.Join(from.Config("a").Stores[0].Path, "raft/default"))); err != nil {
				t.Fatal(err)
			}
			return func() error {
				_, err := os.Stat(filepath.Join(to, "fence"))
				return err
			}
		}
		foreign, own := setAside(other, "19990101T000000.000Z"), setAside(c, "19990102T000000.000Z")
		free.Store(1 << 20)
		c.Start("a")
		time.Sleep(3 * time.Second)
		if err := errors.Join(foreign(), own()); err != nil {
			t.Fatalf("without a leader: %v", err)
		}
		c.Start("b")
		Eventually(t, "the deletion", func() error {
			if own() == nil {
				return errors.New("the copy still exists")
			}
			return nil
		})
		if err := foreign(); err != nil {
			t.Errorf("the data of another lineage: %v", err)
		}
	})
}
