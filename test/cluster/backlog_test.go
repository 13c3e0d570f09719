// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// meteredDisks reports large disks with little free space, and counts what the data disks' logs receive.
type meteredDisks struct {
	node.Disks
	store string
	*meter
}

type meter struct{ dataFree, sideFree, logged atomic.Int64 }

func (d meteredDisks) Size(dir string) (total, free int64, err error) {
	if strings.HasPrefix(dir, d.store) {
		return 10 << 30, d.dataFree.Load(), nil
	}
	return 10 << 30, d.sideFree.Load(), nil
}

func (d meteredDisks) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	s, warning, err := d.Disks.OpenLog(dir, o)
	return meteredLog{s, d.meter}, warning, err
}

type meteredLog struct {
	logstore.Store
	*meter
}

func (l meteredLog) StoreLogs(entries []*raft.Log) error {
	for _, e := range entries {
		l.logged.Add(int64(len(e.Data)))
	}
	return l.Store.StoreLogs(entries)
}

// meteredCluster returns a cluster whose data disks have space for 10 MiB of new data.
func meteredCluster(t *testing.T, servers int, backend string) (*Cluster, *meter) {
	t.Helper()
	m := &meter{}
	m.dataFree.Store(nextSegment + 10<<20)
	m.sideFree.Store(10 << 30)
	return New(t, Options{Servers: servers, Side: true, Configure: func(cfg *node.Config) {
		cfg.RaftLogStore.Backend = backend
		cfg.Disks = meteredDisks{cfg.Disks, cfg.Stores[0].Path, m}
	}}), m
}

// Overwrites during a stall are accepted beyond the free space of the data disks, and never copied there.
func TestBacklogExceedsDataDisk(t *testing.T) {
	t.Parallel()
	cases := []struct {
		servers int
		backend string
		kill    bool
	}{{1, "wal", true}, {3, "wal", false}, {3, "wal", true}, {3, "boltdb", false}, {3, "boltdb", true}}
	if !tier.Has(tier.Long) {
		cases = cases[:1]
	}
	for _, tc := range cases {
		t.Run(fmt.Sprintf("%d/%s/kill=%v", tc.servers, tc.backend, tc.kill), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c, m := meteredCluster(t, tc.servers, tc.backend)
				c.Put("a", "before", "v")
				for _, name := range c.Names() {
					c.Data(name).Freeze()
				}
				var value string
				for i := range 45 { // 18 MB, which is too little for a regular snapshot
					value = fmt.Sprint(i, strings.Repeat("x", 400<<10))
					c.Put("a", "k", value)
					time.Sleep(50 * time.Millisecond)
				}
				if f := c.failoverOf("a"); f.PendingBytes < 10<<20 {
					t.Errorf("the stall has left no backlog: %+v", f)
				}
				if tc.kill {
					witness := "a"
					if tc.servers > 1 && c.Leader("default") == witness { // it would fail back while it tries to hand over
						witness = "b"
					}
					for _, name := range c.Names() {
						c.Data(name).Thaw() // a node cannot stop otherwise
						c.Kill(name)
					}
					for _, name := range c.Names() {
						c.Start(name)
					}
					if f := c.failoverOf(witness); f.Replayed == 0 { // a snapshot may already have replaced what it left pending
						t.Errorf("the start found no backlog: %+v", f)
					}
				}
				c.Thaw()
				c.awaitFailback()
				if copied := m.logged.Load() / int64(tc.servers); copied > 10<<20 {
					t.Errorf("%d bytes were copied to each data disk", copied)
				}
				for _, name := range c.Names() {
					c.Stop(name)
					Eventually(t, "node "+name+" to be ready", c.Start(name).Ready)
					if c.Get(name, "k", node.Stale) != value || c.Get(name, "before", node.Stale) != "v" {
						t.Errorf("node %s has lost a write", name)
					}
				}
			})
		})
	}
}

func (c *Cluster) diskFindings(name string) []health.Finding {
	return health.Disks(new(c.Node(name).Stores()), time.Now())
}

// The time left predicts the first refusal, although the side disk has space for hours.
func TestTimeLeftOnDataDisk(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, m := meteredCluster(t, 1, "wal")
		m.dataFree.Store(nextSegment + 2<<20)
		c.set(settings.MaxSyncDuration, "2s")
		c.Data("a").Freeze()
		var predicted, sent time.Time
		for i := range 200 {
			sent = time.Now()
			_, err := c.Node("a").Apply(t.Context(), "", kv.Command{Op: kv.OpPut, Key: fmt.Sprint(i), Value: make([]byte, 20<<10)})
			if err != nil {
				break
			}
			if i == 50 {
				predicted = time.Now().Add(time.Duration(c.failoverOf("a").Sides[0].TimeLeftNS))
				found := c.diskFindings("a")
				if last := found[len(found)-1]; last.Kind != health.DiskFull || !strings.Contains(last.Summary, c.Config("a").Stores[0].Path) {
					t.Errorf("the findings are %+v", found)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		if off := sent.Sub(predicted); off.Abs() > time.Second {
			t.Errorf("new data was refused %v after the predicted time", off)
		}
	})
}

func TestFullSideDiskIsReported(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, m := meteredCluster(t, 1, "wal")
		m.sideFree.Store(1 << 20)
		Eventually(t, "the finding", func() error {
			found := c.diskFindings("a")
			if len(found) != 1 || found[0].Kind != health.SideFull || !strings.Contains(found[0].Summary, c.Config("a").Failover.Path) {
				return fmt.Errorf("the findings are %+v", found)
			}
			return nil
		})
		if budget := c.failoverOf("a").Sides[0].BudgetBytes; budget != 4*c.Config("a").Failover.JournalFileSize {
			t.Errorf("the journal cannot grow beyond its four files, but reports a budget of %d bytes", budget)
		}
		m.sideFree.Store(1 << 30)
		Eventually(t, "the finding to clear", func() error {
			if found := c.diskFindings("a"); len(found) > 0 {
				return errors.New(found[0].Summary)
			}
			return nil
		})
	})
}
