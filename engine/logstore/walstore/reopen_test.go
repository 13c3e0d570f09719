// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

const (
	memDir     = "/wal"
	memSegment = 64 << 10
)

func memOpen(t *testing.T, fsys vfs.FS) *Store {
	t.Helper()
	s, err := OpenOn(fsys, memDir, memSegment, vfstest.NewMetaStore(fsys))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // in case the test leaves it open
	return s
}

// wantAll reads every entry up to last, all of which were acknowledged.
func wantAll(t *testing.T, s *Store, last uint64) {
	t.Helper()
	if got, err := s.LastIndex(); err != nil || got < last {
		t.Errorf("the log ends at %d, %v; %d was acknowledged", got, err, last)
	}
	for i := uint64(1); i <= last; i++ {
		if err := s.GetLog(i, new(raft.Log)); err != nil {
			t.Fatalf("entry %d was acknowledged: %v", i, err)
		}
	}
}

// TestHalfMadeSegment fails the allocation of the first segment on a full disk, after the file was created. The next
// Open appends to that file, which must then survive a power failure.
//
// Without the directory sync in Open, the segment's name is not durable.
func TestHalfMadeSegment(t *testing.T) {
	mem := vfstest.NewMem(memDir)
	faults := vfstest.NewFaults(mem)
	faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.Allocate, Name: "*.wal"}, Err: syscall.ENOSPC, Times: 2})
	if _, err := OpenOn(faults, memDir, memSegment, vfstest.NewMetaStore(faults)); err == nil {
		t.Fatal("it opened")
	}
	s := memOpen(t, faults)
	if err := s.StoreLogs(logs(1, 3)); err != nil {
		t.Fatal(err)
	}
	wantAll(t, memOpen(t, mem.CrashClone(vfstest.LoseAll())), 3)
}

// TestLostWriteBack fails the sync of an append or of a truncation's seal, so that the pages stay readable but are not
// on disk. The next Open continues from what it reads, and a power failure must not lose anything acknowledged since.
//
// If the last batch is not rewritten, the segment is unreadable or the log ends too early.
func TestLostWriteBack(t *testing.T) {
	for name, tc := range map[string]struct {
		fails func(s *Store) error
		then  func(s *Store) error
		last  uint64
	}{
		"of an append": {
			fails: func(s *Store) error { return s.StoreLogs(logs(6, 7)) },
			then:  func(s *Store) error { return s.StoreLogs(logs(8, 9)) },
			last:  9,
		},
		"of a seal": {
			fails: func(s *Store) error { return s.DeleteRange(5, 5) },
			then:  func(s *Store) error { return s.DeleteRange(5, 5) },
			last:  4,
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfstest.NewMem(memDir)
			faults := vfstest.NewFaults(mem)
			s := memOpen(t, faults)
			for _, batch := range [][]*raft.Log{logs(1, 3), logs(4, 5)} {
				if err := s.StoreLogs(batch); err != nil {
					t.Fatal(err)
				}
			}
			faults.Add(vfstest.Fault{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "*.wal"}, Err: syscall.EIO, Times: 1, Lost: true})
			if err := tc.fails(s); err == nil {
				t.Fatal("the sync's error was not returned")
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = memOpen(t, faults)
			if err := tc.then(s); err != nil {
				t.Fatal(err)
			}
			wantAll(t, s, tc.last)
			wantAll(t, memOpen(t, mem.CrashClone(vfstest.LoseAll())), tc.last)
		})
	}
}
