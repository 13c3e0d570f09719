// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// FuzzJournalFiles recovers from two journal files with arbitrary contents, including records with valid checksums.
// Recovery must terminate, and the operations to replay must be in order and above the fence.
func FuzzJournalFiles(f *testing.F) {
	sum := logSum("log")
	chainOf := func(epoch uint64, from seq, n uint64) []byte {
		var b []byte
		prev := sum
		for i := range n {
			o := &op{seq: from + seq(i), kind: opAppend, logs: []*raft.Log{{Index: i + 1, Term: 1, Data: []byte("x")}}}
			o.size = recordSize(o)
			b, prev = appendRecord(b, o, sum, prev, epoch, o.seq-1)
		}
		return b
	}
	f.Add(chainOf(1<<32, 1, 3), chainOf(1<<32+1, 4, 3), uint64(1<<32), uint64(0))
	f.Add(chainOf(1<<32, 1, 3), []byte{}, uint64(1<<32), uint64(2))
	f.Fuzz(func(t *testing.T, a, b []byte, epoch, at uint64) {
		fenced := fence{epoch, seq(at)}
		var runs []run
		for i, body := range [][]byte{a, b} {
			r, err := readRun(journalOf(t, i+1, body, sum), sum)
			if err != nil {
				return
			}
			runs = append(runs, r)
		}
		runs, err := chain(runs, sum, fenced)
		if err != nil {
			return
		}
		last := fenced.seq
		for _, r := range runs {
			ops, err := r.above(fenced.seq, sum)
			if err != nil {
				t.Fatal(err)
			}
			for _, o := range ops {
				if o.seq <= last || r.epoch < fenced.epoch {
					t.Fatalf("operation %d of epoch %d is replayed after %d; the fence is %+v", o.seq, r.epoch, last, fenced)
				}
				last = o.seq
			}
		}
	})
}

// journalOf returns a journal file with body after its header. It gives every record with a plausible length a valid
// checksum, so that the fuzzer gets past that check.
func journalOf(t *testing.T, num int, body []byte, sum uint32) *journalFile {
	t.Helper()
	const largest = 64 << 10
	body = append([]byte(nil), body[:min(len(body), largest)]...)
	for rest := body; len(rest) >= recordHeader; {
		n := int(binary.LittleEndian.Uint32(rest[36:]))
		if n > len(rest)-recordHeader {
			break
		}
		binary.LittleEndian.PutUint32(rest, crc32.Update(sum, castagnoli, rest[4:recordHeader+n]))
		rest = rest[recordHeader+n:]
	}
	file, err := vfstest.NewMem("/side").Create(journalPath("/side", num))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt(append(make([]byte, journalStart), body...), 0); err != nil {
		t.Fatal(err)
	}
	return &journalFile{num: num, file: file}
}

// FuzzFence checks that decodeFence does not panic, and returns the zero fence with any error.
func FuzzFence(f *testing.F) {
	f.Add([]byte(fenceMagic))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, v, err := decodeFence(b, 0); err != nil && v != (fence{}) {
			t.Fatalf("%+v and %v", v, err)
		}
	})
}
