// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// Disk is a directory whose writes can be blocked, like those of a process in D state. While it is frozen, in-flight
// and new writes wait for Thaw and then complete. Reads are not blocked. It is safe for concurrent use.
type Disk struct {
	dir   string
	stall *vfstest.Stall // shared by all disks of the node

	delayed atomic.Int64 // counts the calls that had to wait

	mu     sync.Mutex
	change *sync.Cond
	frozen bool
	hang   *vfstest.Hang // nil unless frozen
	held   int
	fail   []error // errors for the next log writes, in order

	flushTime time.Duration // see Slow
	idleAt    time.Time     // when the last queued flush completes
}

// Slow makes every flush take the given time. Zero removes the delay. The flushes of a disk run one at a time.
func (d *Disk) Slow(flush time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flushTime = flush
}

// SlowDisks calls Slow on the data disks and side disks of all nodes.
func (c *Cluster) SlowDisks(flush time.Duration) {
	for _, m := range c.nodes {
		for _, d := range m.disks.all {
			d.Slow(flush)
		}
	}
}

// queueFlush returns how long a flush takes that is issued now.
func (d *Disk) queueFlush() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.flushTime > 0 {
		d.delayed.Add(1)
	}
	took := max(time.Until(d.idleAt), 0) + d.flushTime
	d.idleAt = time.Now().Add(took)
	return took
}

// Freeze blocks all writes until Thaw is called.
func (d *Disk) Freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.frozen {
		return
	}
	d.frozen = true
	d.hang = d.stall.Hang(vfstest.Match{Kind: vfstest.Disk, Under: d.dir}, vfstest.Before)
}

// Thaw releases all blocked writes.
func (d *Disk) Thaw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.frozen {
		return
	}
	d.frozen = false
	d.change.Broadcast()
	d.hang.Release()
}

// Held returns the number of log writes that are currently blocked.
func (d *Disk) Held() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.held
}

// Fail makes the next log writes fail with errs, in order.
func (d *Disk) Fail(errs ...error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = append(d.fail, errs...)
}

// pass blocks while the disk is frozen, and then returns the next injected error, if any.
func (d *Disk) pass() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.frozen {
		d.delayed.Add(1)
		d.held++
		d.change.Wait()
		d.held--
	}
	if len(d.fail) > 0 {
		err := d.fail[0]
		d.fail = d.fail[1:]
		return err
	}
	return nil
}

// disks holds the disks of one node. It implements node.Disks.
type disks struct {
	stall    *vfstest.Stall
	all      []*Disk
	syncTime time.Duration // added to every write to a log
}

func newDisks() *disks {
	ds := &disks{stall: vfstest.NewStall(vfs.OS{})}
	ds.stall.Latency = func(op vfstest.Op) time.Duration {
		if d := ds.of(op.Path); d != nil && op.Kind&vfstest.Syncs != 0 {
			return d.queueFlush()
		}
		return 0
	}
	return ds
}

// of returns the disk that holds a path, or nil.
func (ds *disks) of(path string) *Disk {
	for _, d := range ds.all {
		if strings.HasPrefix(path+"/", d.dir+"/") {
			return d
		}
	}
	return nil
}

func (ds *disks) add(dir string) {
	d := &Disk{dir: dir, stall: ds.stall}
	d.change = sync.NewCond(&d.mu)
	ds.all = append(ds.all, d)
}

// FS implements node.Disks.
func (ds *disks) FS(string) vfs.FS { return ds.stall }

// OpenLog implements node.Disks.
func (ds *disks) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	s, warning, err := logstore.Open(dir, o)
	if err != nil {
		return nil, warning, err
	}
	backend, ok := s.(backendLog)
	if !ok {
		return nil, warning, errors.Join(fmt.Errorf("%T lacks an optional interface of logstore", s), s.Close())
	}
	return &stallableLog{backendLog: backend, disk: ds.of(dir), syncTime: ds.syncTime}, warning, nil
}

// ConvertLog implements node.Converter.
func (ds *disks) ConvertLog(ctx context.Context, dir string, o logstore.Options) (logstore.Conversion, error) {
	return logstore.Convert(ctx, dir, o)
}

// backendLog is what logstore.Open returns.
type backendLog interface {
	logstore.Store
	logstore.Scrubber
	logstore.BatchSetter
}

// stallableLog wraps a log so that its writes are subject to the stalls, delays and errors of a Disk.
type stallableLog struct {
	backendLog
	disk     *Disk
	syncTime time.Duration
}

// commitFlushes is the cost of a bbolt transaction. Both backends keep stable values in bbolt, and raft-wal also its list of
// segments.
const commitFlushes = 2

func (l *stallableLog) do(flushes int, f func() error) error {
	time.Sleep(l.syncTime)
	for range flushes {
		time.Sleep(l.disk.queueFlush())
	}
	if err := l.disk.pass(); err != nil {
		return err
	}
	return f()
}

func (l *stallableLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *stallableLog) StoreLogs(es []*raft.Log) error {
	flushes := 1
	if l.Backend() == logstore.BoltDB {
		flushes = commitFlushes
	}
	return l.do(flushes, func() error { return l.backendLog.StoreLogs(es) })
}

func (l *stallableLog) DeleteRange(low, high uint64) error {
	return l.do(commitFlushes, func() error { return l.backendLog.DeleteRange(low, high) })
}

func (l *stallableLog) Set(k, v []byte) error {
	return l.do(commitFlushes, func() error { return l.backendLog.Set(k, v) })
}

func (l *stallableLog) SetUint64(k []byte, n uint64) error {
	return l.do(commitFlushes, func() error { return l.backendLog.SetUint64(k, n) })
}

// SetAll implements logstore.BatchSetter.
func (l *stallableLog) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	return l.do(commitFlushes, func() error { return l.backendLog.SetAll(values, numbers) })
}
