// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// segmentSize is small, so that logs rotate often.
const segmentSize = 128 << 10

// OpenLog implements node.Disks.
func (ds *disks) OpenLog(dir string, _ logstore.Options) (logstore.Store, string, error) {
	l := &stallableLog{disks: ds, dir: filepath.Join(dir, walstore.DirName)}
	files := vfstest.NewStall(ds.wal)
	files.Latency = l.charge
	l.pass(reading)
	err := l.write(func() (err error) {
		if err := ds.mem.MkdirAll(l.dir); err != nil {
			return err
		}
		ds.mem.DropCache(l.dir)
		l.Store, err = walstore.OpenOn(files, l.dir, segmentSize, vfstest.NewMetaStore(files))
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return l, "", nil
}

// SalvageLog opens a damaged log for a repair from other servers.
func (ds *disks) SalvageLog(dir string, _ logstore.Options) (logstore.Salvage, error) {
	return walstore.SalvageOn(ds.wal, filepath.Join(dir, walstore.DirName), segmentSize, vfstest.NewMetaStore(ds.wal))
}

// stallableLog is a log on one of the disks. Each write takes as long as all flushes that it causes: one for an append, two
// for a commit of the metadata, and several for a new segment.
type stallableLog struct {
	*walstore.Store
	disks *disks
	dir   string

	mu      sync.Mutex
	prepaid bool      // the current write has already waited for its first flush
	busy    time.Time // when the flushes charged so far complete
}

// Backend implements logstore.Store.
func (l *stallableLog) Backend() logstore.Backend { return logstore.WAL }

func (l *stallableLog) flushTime() time.Duration {
	return l.disks.latency(vfstest.Op{Kind: vfstest.SyncData, Path: l.dir})
}

// charge accounts for the flush time of a file system call by the log, without delaying the call. Creating or renaming
// a file is charged for the directory flush that follows it. Spare segments are prepared in the background and are not
// charged.
func (l *stallableLog) charge(op vfstest.Op) time.Duration {
	name := filepath.Base(cmp.Or(op.To, op.Path))
	segment, meta := strings.HasSuffix(name, ".wal"), strings.HasPrefix(name, "wal-meta")
	if flushes := segment && op.Kind == vfstest.Create || (segment || meta) && op.Kind&(vfstest.SyncData|vfstest.Rename) != 0; !flushes {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.prepaid {
		l.busy = time.Now().Add(max(0, time.Until(l.busy)) + l.flushTime())
	}
	l.prepaid = false
	return 0
}

// backlog returns how long the disk is still busy.
func (l *stallableLog) backlog() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(0, time.Until(l.busy))
}

func (l *stallableLog) setPrepaid(prepaid bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prepaid = prepaid
}

// pass blocks while the disk hangs at the given gate prefix.
func (l *stallableLog) pass(gate string) {
	if l.disks.hangs.Load() > 0 {
		_ = l.disks.gate.MkdirAll(gate + l.dir) // cannot fail
	}
}

// write waits for one flush, calls f, and then waits for any further flushes that f caused.
func (l *stallableLog) write(f func() error) error {
	time.Sleep(l.backlog() + l.flushTime())
	l.pass(before)
	l.setPrepaid(true)
	err := f()
	l.setPrepaid(false)
	time.Sleep(l.backlog())
	l.pass(after)
	return err
}

func (l *stallableLog) GetLog(index uint64, e *raft.Log) error {
	l.pass(reading)
	return l.Store.GetLog(index, e)
}

func (l *stallableLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *stallableLog) StoreLogs(es []*raft.Log) error {
	return l.write(func() error { return l.Store.StoreLogs(es) })
}

func (l *stallableLog) DeleteRange(low, high uint64) error {
	return l.write(func() error { return l.Store.DeleteRange(low, high) })
}

func (l *stallableLog) Set(k, v []byte) error {
	return l.write(func() error { return l.Store.Set(k, v) })
}

func (l *stallableLog) SetUint64(k []byte, n uint64) error {
	return l.write(func() error { return l.Store.SetUint64(k, n) })
}

func (l *stallableLog) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	return l.write(func() error { return l.Store.SetAll(values, numbers) })
}

func (l *stallableLog) Scrub(ctx context.Context, pace func(bytes int) error) error {
	return l.Store.Scrub(ctx, func(bytes int) error {
		l.pass(reading)
		return pace(bytes)
	})
}
