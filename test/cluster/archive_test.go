// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// save returns an archive created by node n.
func save(ctx context.Context, n *node.Node, partition string, how node.Consistency) ([]byte, node.Meta, error) {
	a, meta, err := n.Archive(ctx, partition, how)
	if err != nil {
		return nil, meta, err
	}
	var b bytes.Buffer
	_, err = a.WriteTo(&b)
	return b.Bytes(), meta, errors.Join(err, a.Close())
}

// keysOf verifies an archive and returns its metadata and keys.
func keysOf(t *testing.T, archive []byte) (*offline.ArchiveMeta, map[string]bool) {
	t.Helper()
	keys := map[string]bool{}
	m, err := offline.ReadArchive(bytes.NewReader(archive), func(name string, _ int) { keys[name] = true })
	if err != nil {
		t.Fatal(err)
	}
	return m, keys
}

// An archive contains every write that was acknowledged before it was requested, on any node. The test fails if a
// follower archives its local state without catching up.
func TestArchiveHasEveryAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Stores: 2, Configure: func(cfg *node.Config) { cfg.RaftLogStore.Backend = backend }})
				leader := c.Leader("default")
				c.Leader("p2")
				if _, keys := keysOf(t, mustSave(t, c, c.Follower("default"))); len(keys) != 0 {
					t.Errorf("an empty cluster has %v", keys)
				}
				for i := range 20 {
					key := fmt.Sprint("k", i)
					res := c.Put(leader, key, "v")
					for _, name := range c.Names() {
						m, keys := keysOf(t, mustSave(t, c, name))
						if !keys[key] || m.Index < res.Index || len(m.Partitions) != 2 {
							t.Fatalf("the archive of node %s lacks %s: %+v", name, key, m)
						}
					}
				}
				b, _, err := save(t.Context(), c.Node(leader), "p2", node.Default)
				if err != nil {
					t.Fatal(err)
				}
				if m, keys := keysOf(t, b); len(keys) != 0 || len(m.Partitions) != 1 || m.Partitions[0].Name != "p2" {
					t.Errorf("the archive of p2 has keys %v and metadata %+v", keys, m)
				}
			})
		})
	}
}

func mustSave(t *testing.T, c *Cluster, name string) []byte {
	t.Helper()
	b, _, err := save(t.Context(), c.Node(name), "", node.Default)
	if err != nil {
		t.Fatalf("node %s: %v", name, err)
	}
	return b
}

// Creating an archive succeeds while all data disks hang.
func TestArchiveWhileDisksHang(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		leader := c.Leader("default")
		c.Put(leader, "k", "before")
		for _, name := range c.Names() {
			c.Data(name).Freeze()
		}
		c.Put(leader, "while", "they hang")
		for _, name := range c.Names() {
			if _, keys := keysOf(t, mustSave(t, c, name)); !keys["while"] {
				t.Errorf("the archive of node %s has %v", name, keys)
			}
		}
	})
}

// Without a leader, only a stale archive can be created. Its metadata reports its age and, after a restart, that it was
// rebuilt from the node's log.
func TestArchiveWithoutLeader(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) { cfg.RetryWindow = 300e6 }})
		alone := c.Follower("default")
		for i := range 5 {
			c.Put(alone, fmt.Sprint("k", i), "v")
		}
		c.awaitFailback()
		for _, name := range c.Names() {
			if name != alone {
				c.Stop(name)
			}
		}
		if _, _, err := save(t.Context(), c.Node(alone), "", node.Default); !errors.Is(err, node.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
		stale := func() *offline.ArchiveMeta {
			t.Helper()
			b, meta, err := save(t.Context(), c.Node(alone), "", node.Stale)
			if err != nil {
				t.Fatal(err)
			}
			m, _ := keysOf(t, b)
			if meta.KnownLeader || !m.Stale || m.LastContact == 0 {
				t.Errorf("the stale archive has metadata %+v and headers %+v", m, meta)
			}
			return m
		}
		if m := stale(); m.Partitions[0].Keys < 4 {
			t.Errorf("the stale archive has %d keys, want at least 4", m.Partitions[0].Keys)
		}
		c.Stop(alone)
		c.Start(alone)
		if m := stale(); m.Replayed < 5 || m.Partitions[0].Keys < 4 {
			t.Errorf("after a restart: %+v", m)
		}
	})
}
