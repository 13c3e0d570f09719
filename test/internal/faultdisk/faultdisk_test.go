// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package faultdisk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDisk(t *testing.T) *Disk {
	t.Helper()
	if err := Available(); err != nil {
		t.Skip(err)
	}
	d, err := New(t.TempDir(), Options{Size: 64 << 20})
	check(t, err)
	t.Cleanup(func() {
		check(t, d.Close())
		mounts, err := os.ReadFile("/proc/self/mounts")
		check(t, err)
		if strings.Contains(string(mounts), d.Dir) || strings.Contains(string(mounts), d.node) {
			t.Errorf("a mount remains:\n%s", mounts)
		}
	})
	return d
}

func writeSynced(path, content string) error {
	return withFile(filepath.Dir(path), unix.O_RDONLY, func(dir int) error {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			return err
		}
		return errors.Join(withFile(path, unix.O_RDONLY, unix.Fsync), unix.Fsync(dir))
	})
}

func TestPowerCutDiscardsUnflushedBlocks(t *testing.T) {
	d := newDisk(t)
	path := filepath.Join(d.Dir, "file")
	check(t, writeSynced(path, "flushed"))
	check(t, withFile(path, unix.O_WRONLY, func(fd int) error {
		_, err := unix.Write(fd, []byte("written")) // reaches the disk without a flush
		return errors.Join(err, unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT))
	}))
	check(t, d.CutPower())
	if writeSynced(path+"2", "late") == nil {
		t.Error("a sync succeeded without power")
	}
	check(t, d.PowerOn())
	if got, err := os.ReadFile(path); string(got) != "flushed" {
		t.Errorf("the file contains %q (%v), want its flushed content", got, err)
	}
	check(t, writeSynced(path, "again"))
}

func TestStallBlocksEvictedReads(t *testing.T) {
	d := newDisk(t)
	path := filepath.Join(d.Dir, "file")
	check(t, writeSynced(path, "content"))
	check(t, d.Evict())
	check(t, d.Set(Fault{Stall: true}))
	done := make(chan error, 1)
	go func() {
		_, err := os.Stat(path)
		done <- err
	}()
	select {
	case err := <-done:
		t.Fatalf("a lookup returned during the stall: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	check(t, d.Set(Fault{}))
	check(t, <-done)
}

func TestSlowAndFailingFlushes(t *testing.T) {
	d := newDisk(t)
	path := filepath.Join(d.Dir, "file")
	const delay = 100 * time.Millisecond
	check(t, d.Set(Fault{FlushDelay: delay}))
	start := time.Now()
	check(t, writeSynced(path, "slow"))
	if took := time.Since(start); took < delay {
		t.Errorf("a sync took %v, less than the delay", took)
	}
	check(t, d.Set(Fault{Fail: true}))
	if writeSynced(path, "failing") == nil {
		t.Error("a sync succeeded on a failing disk")
	}
}
