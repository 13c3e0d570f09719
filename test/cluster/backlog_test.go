// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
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
	if testing.Short() {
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
				if tc.kill {
					for _, name := range c.Names() {
						c.Data(name).Thaw() // a node cannot stop otherwise
						c.Kill(name)
					}
					for _, name := range c.Names() {
						c.Start(name)
					}
					if f := c.failoverOf("a"); f.PendingBytes < 10<<20 {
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
					if c.Get(name, "k", httpapi.Stale) != value || c.Get(name, "before", httpapi.Stale) != "v" {
						t.Errorf("node %s has lost a write", name)
					}
				}
			})
		})
	}
}
