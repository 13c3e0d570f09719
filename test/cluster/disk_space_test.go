// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// smallDisks reports a disk size of 16 MiB, which limits the growth of a node's log to 1 MiB.
type smallDisks struct {
	node.Disks
	free *atomic.Int64
}

func (d smallDisks) Size(string) (total, free int64, err error) { return 16 << 20, d.free.Load(), nil }

// small configures every node with smallDisks. The returned counter sets the free bytes that they report.
func small(opts Options) (Options, *atomic.Int64) {
	free := new(atomic.Int64)
	free.Store(1 << 30)
	opts.Configure = func(cfg *node.Config) { cfg.Disks = smallDisks{cfg.Disks, free} }
	return opts, free
}

// sizedLogDisks is a smallDisks that tracks the size of its log.
type sizedLogDisks struct {
	smallDisks
	log *sizedLog
}

func (d sizedLogDisks) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	s, warning, err := d.smallDisks.OpenLog(dir, o)
	d.log.Store = s
	return d.log, warning, err
}

// sizedLog is a log that tracks the size of its entries.
type sizedLog struct {
	logstore.Store
	mu   sync.Mutex
	size map[uint64]int // by index
}

func (w *sizedLog) StoreLogs(logs []*raft.Log) error {
	w.mu.Lock()
	for _, l := range logs {
		w.size[l.Index] = len(l.Data)
	}
	w.mu.Unlock()
	return w.Store.StoreLogs(logs)
}

func (w *sizedLog) DeleteRange(low, high uint64) error {
	w.mu.Lock()
	for i := low; i <= high; i++ {
		delete(w.size, i)
	}
	w.mu.Unlock()
	return w.Store.DeleteRange(low, high)
}

func (w *sizedLog) bytes() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, size := range w.size {
		n += size
	}
	return n
}

// Repeatedly overwriting a few large values produces few entries but many bytes. If compaction counted only entries,
// the logs of all servers would grow until the disks were full.
func TestLogIsBoundedInBytes(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		opts, _ := small(Options{Servers: 1})
		log, disks := &sizedLog{size: make(map[uint64]int)}, opts.Configure
		opts.Configure = func(cfg *node.Config) {
			disks(cfg)
			cfg.Disks = sizedLogDisks{cfg.Disks.(smallDisks), log} //nolint:forcetypeassert // set by the call above
		}
		c := New(t, opts)
		c.Leader("default")
		value := strings.Repeat("v", 100<<10)
		for i := range 50 { // 5 MB
			c.Put("a", fmt.Sprint("k", i%3), value)
		}
		Eventually(t, "the log to be compacted", func() error {
			if n := log.bytes(); n > 3<<20 { // 1 MiB before the snapshot, 1 MiB after it, and some slack
				return fmt.Errorf("the log has %d bytes", n)
			}
			return nil
		})
	})
}

// A disk without enough free space for the next snapshot rejects new data but accepts deletions. Writes resume
// automatically when space is available.
func TestNearlyFullDisk(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		opts, free := small(Options{})
		c := New(t, opts)
		leader, other := c.Leader("default"), c.Follower("default")
		c.Put(leader, "k", "v")
		free.Store(20 << 20)
		put := func(on string) error {
			_, err := c.Node(on).Apply(t.Context(), "", kv.Command{Op: kv.OpPut, Key: "more", Value: []byte("v")})
			return err
		}
		Eventually(t, "new data to be refused", func() error {
			if put(other) == nil {
				return errors.New("the write was accepted")
			}
			return nil
		})
		for _, on := range []string{leader, other} {
			if err := put(on); err == nil || !strings.Contains(err.Error(), "takes no new data: 20 MB are free") {
				t.Errorf("a write on %s: %v", on, err)
			}
		}
		c.awaitLevel(other, kv.LatestLevel())
		txn := kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, []kv.TxnOp{{Verb: kv.VerbSet, Key: "more"}})}
		if _, err := c.Node(other).Apply(t.Context(), "", txn); err == nil || !strings.Contains(err.Error(), "takes no new data") {
			t.Errorf("a transaction: %v", err)
		}
		if _, err := c.Node(other).Apply(t.Context(), "", kv.Command{Op: kv.OpDelete, Key: "k"}); err != nil {
			t.Errorf("a key cannot be deleted: %v", err)
		}
		if got := c.Get(leader, "k", node.Consistent); got != "" {
			t.Errorf("k is %q", got)
		}
		free.Store(1 << 30)
		Eventually(t, "new data to be accepted again", func() error { return put(other) })
	})
}

// A server that is killed while writing a snapshot leaves a partial one, which the next start removes.
func TestPartialSnapshotsAreRemoved(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.Leader("default")
		c.Stop("a")
		half := filepath.Join(c.Config("a").Stores[0].Path, "raft/default/snapshots/2-9001-1700000000001.tmp")
		if err := os.MkdirAll(half, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(half, "state.bin"), []byte("half"), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Start("a")
		if _, err := os.Stat(half); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: got %v, want ErrNotExist", half, err)
		}
	})
}
