// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// threeBatches writes the entries 1 to 9, and returns the segment and where its last batch starts and ends.
func threeBatches(t *testing.T, dir string) (path string, content []byte, start, end int) {
	t.Helper()
	s := testOpen(t, dir, nil, 64<<10)
	check(t, s.SetUint64([]byte(raftkey.CurrentTerm), 7))
	all := logs(1, 9)
	for _, e := range all {
		e.Data = bytes.Repeat([]byte{byte(e.Index)}, 350)
	}
	check(t, s.StoreLogs(all[:3]), s.StoreLogs(all[3:6]), s.StoreLogs(all[6:]), s.Close())
	path = segmentPath(t, dir)
	content, err := os.ReadFile(path)
	check(t, err)
	scan := scanFile(t, path)
	return path, content, int(scan.last), int(scan.end)
}

func scanBytes(t *testing.T, b []byte) tailScan {
	t.Helper()
	scan, err := scanTail(&frames{r: bytes.NewReader(b), size: int64(len(b))}, "segment", firstSegment, mark{})
	check(t, err)
	return scan
}

// TestFlippedBitIsNotTorn flips every bit of a tail that has no mark.
func TestFlippedBitIsNotTorn(t *testing.T) {
	_, b, _, end := threeBatches(t, t.TempDir())
	b = b[:end+600]
	for bit := range 8 * len(b) {
		b[bit/8] ^= 1 << (bit % 8)
		s := scanBytes(t, b)
		b[bit/8] ^= 1 << (bit % 8)
		if intact := s.next() == 10 && !s.torn && len(s.gaps) == 0; s.damage == nil && !intact || s.damage != nil && bit/8 >= end {
			t.Fatalf("bit %d of byte %d: %d entries, torn %v, %v", bit%8, bit/8, len(s.entries), s.torn, s.damage)
		}
	}
}

// TestTornWriteIsNotCorrupt leaves every combination of the last batch's sectors unwritten.
func TestTornWriteIsNotCorrupt(t *testing.T) {
	_, whole, start, end := threeBatches(t, t.TempDir())
	first, count := start/sectorLen, (end-1)/sectorLen-start/sectorLen+1
	for lost := 1; lost < 1<<count; lost++ {
		b := bytes.Clone(whole)
		for i := range count {
			if lost>>i&1 == 1 {
				clear(b[max(start, (first+i)*sectorLen) : (first+i+1)*sectorLen])
			}
		}
		s := scanBytes(t, b)
		if from, to := s.tornEntries(); s.damage != nil || s.lastIndex != 6 || s.torn == (lost == 1<<count-1) || from != 7 || to < 9 {
			t.Errorf("sectors %b: last index %d, torn %v (%d to %d), %v", lost, s.lastIndex, s.torn, from, to, s.damage)
		}
	}
}

// TestTornWritesOfEveryShape tears the first batch of a segment, later ones and the one that seals it. The values are zeros,
// random bytes or words that look like commits.
func TestTornWritesOfEveryShape(t *testing.T) {
	dir, rnd := t.TempDir(), rand.New(rand.NewPCG(2, 2))
	s := testOpen(t, dir, nil, 64<<10)
	path := segmentPath(t, dir)
	for last, sealed := uint64(0), false; !sealed; {
		batch := logs(last+1, last+1+rnd.Uint64N(8))
		for _, e := range batch {
			word := [][]byte{make([]byte, 9), {frameCommit, 0, 0, 0, 1, 2, 3, 4, 5}, binary.AppendUvarint(nil, rnd.Uint64())}[rnd.IntN(3)]
			e.Data = bytes.Repeat(word, rnd.IntN(150))
		}
		check(t, s.StoreLogs(batch))
		whole, err := os.ReadFile(path)
		check(t, err)
		written := scanBytes(t, whole)
		start, end := int(written.last), int(written.end)
		for range 50 {
			b, oneIn := bytes.Clone(whole), 1+rnd.IntN(8)
			for off := start; off < end; off += sectorLen - off%sectorLen {
				if rnd.IntN(oneIn) == 0 {
					clear(b[off:min(end, off+sectorLen-off%sectorLen)])
				}
			}
			if got := scanBytes(t, b); !bytes.Equal(b, whole) && (got.damage != nil || got.lastIndex != last) {
				t.Fatalf("the batch after entry %d: last index %d, %v", last, got.lastIndex, got.damage)
			}
		}
		last, sealed = written.lastIndex, written.indexStart > 0
	}
}

func TestDroppedTail(t *testing.T) {
	dir := t.TempDir()
	path, b, start, end := threeBatches(t, dir)
	clear(b[(end-1)&^(sectorLen-1):])
	check(t, os.WriteFile(path, b, 0o600))
	if _, err := Open(dir, Options{}); !errors.Is(err, vfs.ErrCorrupt) {
		t.Fatalf("a lost sector after a clean stop: %v", err)
	}
	check(t, os.Remove(filepath.Join(dir, markName)))
	for range 2 {
		s := testOpen(t, dir, nil, 64<<10)
		if last, err := s.LastIndex(); err != nil || last != 6 {
			t.Errorf("the log ends at %d, %v", last, err)
		}
		check(t, s.Close())
	}
	copies, err := filepath.Glob(path + ".dropped-*")
	if err != nil || len(copies) != 1 {
		t.Fatalf("copies of the batch: %v, %v", copies, err)
	}
	if kept, err := os.ReadFile(copies[0]); err != nil || !bytes.Equal(bytes.TrimRight(kept, "\x00"), bytes.TrimRight(b[start:], "\x00")) {
		t.Errorf("the copy differs from the batch, %v", err)
	}
}

// TestMarkSurvivesAKill zeroes the whole tail of a process that did not close its log.
func TestMarkSurvivesAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfstest.NewMem(memDir)
		s := memOpen(t, mem)
		check(t, s.StoreLogs(logs(1, 3)))
		synctest.Sleep(markDelay)
		killed := mem.KillClone()
		f, err := killed.OpenReadWrite(memDir + "/00000000000000000001-0000000000000000.wal")
		check(t, err)
		check(t, vfs.WriteZeros(f, 0, 4096), f.Close())
		if _, err := OpenOn(killed, memDir, memSegment, vfstest.NewMetaStore(killed)); !errors.Is(err, vfs.ErrCorrupt) {
			t.Errorf("opening: %v", err)
		}
	})
}

// countedFS counts the bytes read from files that were opened for reading.
type countedFS struct {
	vfs.FS
	bytes *int
}

type countedFile struct {
	vfs.File
	bytes *int
}

func (c countedFS) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	if err != nil || filepath.Ext(name) != ".wal" {
		return f, err
	}
	return countedFile{f, c.bytes}, nil
}

func (c countedFile) ReadAt(b []byte, off int64) (int, error) {
	*c.bytes += len(b)
	return c.File.ReadAt(b, off)
}

func TestReadsAreLinearInTheBatchSize(t *testing.T) {
	mem := vfstest.NewMem(memDir)
	s := memOpen(t, mem)
	check(t, s.StoreLogs(logs(1, 1000)), s.StoreLogs(logs(1001, 1001)), s.Close())
	read := 0
	s = memOpen(t, countedFS{mem, &read})
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(1000) {
		check(t, s.GetLog(uint64(i+1), new(raft.Log)))
	}
	if read > 3<<20 {
		t.Errorf("reading a batch of 1 MB took %d bytes", read)
	}
}
