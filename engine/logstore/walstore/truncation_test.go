// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// cutPower appends three batches of three entries after last, and cuts the power before the mark covers any of them. It
// returns what remains, the tail and the offsets at which the batches end.
func cutPower(t *testing.T, mem *vfstest.Mem, s *Store, last uint64) (left *vfstest.Mem, tail string, ends []int) {
	t.Helper()
	check(t, s.SetUint64([]byte(raftkey.CurrentTerm), 7))
	synctest.Wait()
	for range 3 {
		check(t, s.StoreLogs(logs(last+1, last+3)))
		last, ends = last+3, append(ends, int(s.meta.files.marker.current().end))
	}
	left = mem.CrashClone(vfstest.LoseAll())
	for _, path := range left.Files() {
		if filepath.Ext(path) == ".wal" {
			tail = path
		}
	}
	return left, tail, ends
}

// truncated returns a copy of a disk with one file shortened, or removed if length is negative.
func truncated(t *testing.T, mem *vfstest.Mem, path string, length int) *vfstest.Mem {
	t.Helper()
	mem = mem.CrashClone(vfstest.KeepAll())
	if length < 0 {
		check(t, mem.Remove(path))
	} else {
		check(t, mem.Damage(path, func(b []byte) []byte { return b[:length] }))
	}
	return mem
}

// lossyLengths returns lengths for truncated that lose entries: they remove the file, all of its content, whole batches
// or a part of one.
func lossyLengths(ends []int) []int {
	return []int{-1, 0, 20, ends[0] - 1, ends[0], ends[0] + 3, ends[0] + sectorLen, ends[1], ends[2] - frameHeaderLen}
}

// TestTruncatedTailIsCorrupt truncates the tail after a power cut, when the mark covers none of its last entries.
func TestTruncatedTailIsCorrupt(t *testing.T) {
	const first = memDir + "/00000000000000000001-0000000000000000.wal"
	for name, prepare := range map[string]func(*testing.T, *vfstest.Mem) (*vfstest.Mem, *Store){
		"the first segment": func(t *testing.T, mem *vfstest.Mem) (*vfstest.Mem, *Store) { return mem, memOpen(t, mem) },
		"after a rotation": func(t *testing.T, mem *vfstest.Mem) (*vfstest.Mem, *Store) {
			s := memOpen(t, mem)
			check(t, s.StoreLogs(logs(1, 70)))
			return mem, s
		},
		"after an interrupted creation": func(t *testing.T, mem *vfstest.Mem) (*vfstest.Mem, *Store) {
			check(t, memOpen(t, mem).Close(), mem.Remove(filepath.Join(memDir, markName)))
			mem = truncated(t, mem, first, 0)
			return mem, memOpen(t, mem)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem, s := prepare(t, vfstest.NewMem(memDir))
				last, err := s.LastIndex()
				check(t, err)
				left, tail, ends := cutPower(t, mem, s, last)
				for _, length := range lossyLengths(ends) {
					disk := truncated(t, left, tail, length)
					opened, err := OpenOn(disk, memDir, memSegment, vfstest.NewMetaStore(disk))
					if err == nil {
						check(t, opened.Close())
					}
					if found, ok := errors.AsType[*vfs.CorruptError](err); !ok || found.Path != tail {
						t.Errorf("%d of %d bytes: %v; want corruption of %s", length, ends[2], err, tail)
					}
				}
				// Only unused space is lost.
				s = memOpen(t, truncated(t, left, tail, ends[2]+frameHeaderLen))
				wantAll(t, s, last+9)
			})
		})
	}
}

// TestShortTailOfUnknownLength covers tails that an earlier release wrote, which have no mark or the mark of an earlier
// segment. Such a release lets a file grow with its appends if a crash left it empty, so the log must open.
func TestShortTailOfUnknownLength(t *testing.T) {
	for name, old := range map[string][]byte{"no mark": nil, "an earlier mark": (&mark{last: 70, length: memSegment}).encode()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfstest.NewMem(memDir)
				s := memOpen(t, mem)
				check(t, s.StoreLogs(logs(1, 70)))
				left, tail, ends := cutPower(t, mem, s, 70)
				check(t, left.Damage(filepath.Join(memDir, markName), func([]byte) []byte { return old }))
				for _, length := range lossyLengths(ends) {
					whole, _ := slices.BinarySearch(ends, length+1)
					last := 70 + 3*uint64(whole)
					s := memOpen(t, truncated(t, left, tail, length))
					check(t, s.StoreLogs(logs(last+1, last+1)))
					wantAll(t, s, last+1)
				}
			})
		})
	}
}

// TestTailTruncatedWhileOpen checks that a log opens again once a scrub has found that it needs nothing that its tail lost.
func TestTailTruncatedWhileOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem(memDir)
		s := memOpen(t, mem)
		_, tail, ends := cutPower(t, mem, s, 0)
		check(t, mem.Damage(tail, func(b []byte) []byte { return b[:ends[0]] }))
		check(t, s.StoreLogs(logs(10, 12)))
		scrub := func() error {
			return s.scrubSegment(0, func(read func() (int, error)) error { _, err := read(); return err })
		}
		if err := scrub(); !errors.Is(err, vfs.ErrCorrupt) {
			t.Fatalf("a scrub of the truncated tail: %v", err)
		}
		check(t, s.DeleteRange(1, 9), scrub(), s.StoreLogs(logs(13, 13)))
		synctest.Wait()

		s = memOpen(t, mem.CrashClone(vfstest.LoseAll()))
		for index := uint64(10); index <= 13; index++ {
			check(t, s.GetLog(index, new(raft.Log)))
		}
	})
}
