// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package simdisk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// A Set is the disks of one node. It implements node.Disks and node.Converter.
type Set []*Disk

// Of returns the disk that holds a path, or nil.
func (s Set) Of(path string) *Disk {
	for _, d := range s {
		if within(path, d.dir) {
			return d
		}
	}
	return nil
}

func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// FS implements node.Disks. The disks are below vfs.OS.
func (Set) FS(string) vfs.FS { return vfs.OS{} }

// ConvertLog implements node.Converter.
func (Set) ConvertLog(ctx context.Context, dir string, o logstore.Options) (logstore.Conversion, error) {
	return logstore.Convert(ctx, dir, o)
}

// OpenLog implements node.Disks.
func (s Set) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	disk := s.Of(dir)
	disk.pass(baddisk.Reads)
	disk.pass(baddisk.Writes)
	if err := disk.dropCache(dir); err != nil { // logstore.Open requests this from the kernel
		return nil, "", err
	}
	opened, warning, err := logstore.Open(dir, o)
	if err != nil {
		return nil, warning, err
	}
	complete, ok := opened.(backend)
	if !ok {
		return nil, warning, errors.Join(fmt.Errorf("%T lacks an optional interface of logstore", opened), opened.Close())
	}
	return &log{complete, disk}, warning, nil
}

// backend is what logstore.Open returns.
type backend interface {
	logstore.Store
	logstore.Scrubber
	logstore.BatchSetter
}

// log makes the calls of a backend wait for its disk.
type log struct {
	backend
	disk *Disk
}

// commitFlushes is the cost of a bbolt transaction. Both backends keep stable values in bbolt, and raft-wal also its list of
// segments.
const commitFlushes = 2

// chargeSegment queues the flushes of a new segment, for which the next write waits: that of its name, and those of the list.
func (d *Disk) chargeSegment(call iohook.Call) {
	names := call.Op == iohook.Create || call.Op == iohook.Rename
	if !names || filepath.Ext(cmp.Or(call.To, call.Path)) != ".wal" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for range 1 + commitFlushes {
		d.queueFlushLocked()
	}
}

// Held returns the number of log writes that are blocked before they take effect.
func (d *Disk) Held() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.held
}

// Fail makes the next log writes fail with errs, in order.
func (d *Disk) Fail(errs ...error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.logErrors = append(d.mu.logErrors, errs...)
}

func (d *Disk) admitLogWrite() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.held++
	d.passLocked(baddisk.Writes)
	d.mu.held--
	if len(d.mu.logErrors) == 0 {
		return nil
	}
	err := d.mu.logErrors[0]
	d.mu.logErrors = d.mu.logErrors[1:]
	return err
}

func (l *log) write(flushes int, call func() error) error {
	time.Sleep(l.disk.opts.WriteTime)
	for range flushes {
		l.disk.flush()
	}
	if err := l.disk.admitLogWrite(); err != nil {
		return err
	}
	defer l.disk.pass(baddisk.Syncs)
	return call()
}

func (l *log) GetLog(index uint64, e *raft.Log) error {
	l.disk.pass(baddisk.Reads)
	return l.backend.GetLog(index, e)
}

func (l *log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *log) StoreLogs(es []*raft.Log) error {
	flushes := 1
	if l.Backend() == logstore.BoltDB {
		flushes = commitFlushes
	}
	return l.write(flushes, func() error { return l.backend.StoreLogs(es) })
}

func (l *log) DeleteRange(low, high uint64) error {
	return l.write(commitFlushes, func() error { return l.backend.DeleteRange(low, high) })
}

func (l *log) Set(k, v []byte) error {
	return l.write(commitFlushes, func() error { return l.backend.Set(k, v) })
}

func (l *log) SetUint64(k []byte, n uint64) error {
	return l.write(commitFlushes, func() error { return l.backend.SetUint64(k, n) })
}

func (l *log) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	return l.write(commitFlushes, func() error { return l.backend.SetAll(values, numbers) })
}

// Scrub hangs only at its start, because bbolt paces it inside a transaction.
func (l *log) Scrub(ctx context.Context, pace func(bytes int) error) error {
	l.disk.pass(baddisk.Reads)
	return l.backend.Scrub(ctx, pace)
}
