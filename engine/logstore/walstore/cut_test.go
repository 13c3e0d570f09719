// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// conflicts repeatedly appends two entries and deletes the second, like a follower whose leader keeps changing.
func conflicts(s *Store, first uint64, n int) (last uint64, err error) {
	for range n {
		if err := s.StoreLogs(logs(first, first+1)); err != nil {
			return first - 1, err
		}
		if err := s.DeleteRange(first+1, first+1); err != nil {
			return first, err
		}
		first++
	}
	return first - 1, nil
}

// TestTruncationsTakeNoRoom checks that a segment sealed by a suffix truncation is shrunk immediately, or at the next
// start if an earlier version left it at full length. Unmodified raft-wal must still be able to use the log.
func TestTruncationsTakeNoRoom(t *testing.T) {
	const (
		size = 1 << 20
		n    = 20
	)
	dir := t.TempDir()
	wantShort := func() {
		t.Helper()
		paths := segments(t, dir)
		for _, path := range paths[:len(paths)-1] {
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			if scan := scanFile(t, path); scan.indexStart == 0 || info.Size() != scan.end {
				t.Errorf("%s is %d bytes long and holds %d, its index at %d", path, info.Size(), scan.end, scan.indexStart)
			}
		}
	}
	s := testOpen(t, dir, nil, size)
	last, err := conflicts(s, 1, n)
	if err != nil {
		t.Fatal(err)
	}
	if got := len(segments(t, dir)); got <= n {
		t.Fatalf("%d truncations made %d segments", n, got)
	}
	wantShort()
	wantAll(t, s, last)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	for _, path := range segments(t, dir)[:n] {
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
	}
	s = testOpen(t, dir, nil, size)
	wantShort()
	wantAll(t, s, last)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	stock, err := wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		t.Fatal(err)
	}
	defer stock.Close() //nolint:errcheck // test cleanup
	for i := uint64(1); i <= last; i++ {
		if err := stock.GetLog(i, new(raft.Log)); err != nil {
			t.Fatalf("a stock raft-wal reads entry %d: %v", i, err)
		}
	}
	if err := stock.StoreLogs(logs(last+1, last+1)); err != nil {
		t.Fatal(err)
	}
}

// TestPowerCutWhileTruncating simulates a power failure before every change that truncations make to the disk. The next
// start must find the log in the state before or after the operation in progress.
func TestPowerCutWhileTruncating(t *testing.T) { synctest.Test(t, testPowerCutWhileTruncating) }

func testPowerCutWhileTruncating(t *testing.T) {
	terms := func(s *Store) (out []uint64) {
		last, err := s.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		for i := uint64(1); i <= last; i++ {
			var l raft.Log
			if err := s.GetLog(i, &l); err != nil {
				t.Fatalf("entry %d of %d: %v", i, last, err)
			}
			out = append(out, l.Term)
		}
		return out
	}
	var before, after []uint64 // the terms of the entries
	err := vfstest.CrashPoints(vfstest.NewMem(memDir), 2, func(fsys vfs.FS) error {
		s, err := OpenOn(fsys, memDir, memSegment, vfstest.NewMetaStore(fsys))
		if err != nil {
			return err
		}
		for term := uint64(1); term <= 4; term++ {
			synctest.Wait() // background work is checked too, and reads before and after
			after = append(slices.Clone(before), term, term, term)
			batch := logs(uint64(len(before))+1, uint64(len(after)))
			for _, l := range batch {
				l.Term = term
			}
			if err := s.StoreLogs(batch); err != nil {
				return err
			}
			synctest.Wait()
			before = after
			after = before[:len(before)-2]
			if err := s.DeleteRange(uint64(len(after))+1, uint64(len(before))); err != nil {
				return err
			}
			synctest.Wait()
			before = after
		}
		return s.Close()
	}, func(p vfstest.Point, left *vfstest.Mem) {
		for range 2 { // the start that repairs the log, and the next one
			s := memOpen(t, left)
			if got := terms(s); !slices.Equal(got, before) && !slices.Equal(got, after) {
				t.Fatalf("%v: the terms are %v, want %v or %v", p, got, before, after)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// smallDisk is a disk with a fixed capacity, which only Allocate enforces.
type smallDisk struct {
	*vfstest.Mem
	room int64
}

func (d smallDisk) Create(name string) (vfs.File, error) {
	f, err := d.Mem.Create(name)
	return smallFile{f, d}, err
}

// used returns the total length of the log's files.
func (d smallDisk) used() (sum int64, err error) {
	names, err := d.List(memDir)
	for _, name := range names {
		f, oerr := d.Open(filepath.Join(memDir, name))
		if oerr != nil {
			continue // it was removed meanwhile
		}
		size, serr := f.Size()
		err = errors.Join(err, serr, f.Close())
		sum += size
	}
	return sum, err
}

type smallFile struct {
	vfs.File
	disk smallDisk
}

func (f smallFile) Allocate(size int64) error {
	used, err := f.disk.used()
	if err != nil {
		return err
	}
	if used+size > f.disk.room {
		return fmt.Errorf("%d bytes beside %d: %w", size, used, syscall.ENOSPC)
	}
	return f.File.Allocate(size)
}

// TestTruncationsOnASmallDisk checks that repeated suffix truncations work on a disk with space for only two segments,
// the tail and the spare.
func TestTruncationsOnASmallDisk(t *testing.T) {
	disk := smallDisk{vfstest.NewMem(memDir), 2 * memSegment}
	s := memOpen(t, disk)
	last, err := conflicts(s, 1, 20)
	if err != nil {
		t.Fatal(err)
	}
	wantAll(t, s, last)
}

// TestSpareGivesWay fills a segment before the next spare is ready, on a disk without space for a third file. The log
// must discard the unfinished spare and continue in a short segment.
func TestSpareGivesWay(t *testing.T) {
	const size = 2 * firstSegmentSize
	disk := vfstest.NewStall(smallDisk{vfstest.NewMem(memDir), firstSegmentSize + 2*size + 1<<20})
	var slow atomic.Bool
	disk.Latency = func(op vfstest.Op) time.Duration {
		if slow.Load() && op.Kind == vfstest.SyncData && filepath.Base(op.Path) == spareTmpName {
			return 100 * time.Millisecond // plus a pause four times as long, for each of eight chunks
		}
		return 0
	}
	s, err := OpenOn(disk, memDir, size, vfstest.NewMetaStore(disk))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // it may have failed
	awaitSpare(t, s)
	slow.Store(true)
	var last uint64
	fill := func(bytes int) {
		t.Helper()
		for ; bytes > 0; bytes -= 1 << 20 {
			last++
			if err := s.StoreLog(&raft.Log{Index: last, Data: make([]byte, 1<<20)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	fill(firstSegmentSize + 1<<20) // the first segment, and one entry in the former spare
	await(t, "another spare to be started", func() bool {
		_, err := disk.Open(filepath.Join(memDir, spareTmpName))
		return err == nil
	})
	fill(size)
	wantAll(t, s, last)
}
