// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
)

// A failback appends a long backlog in large batches. Without segmentWriter.retire, each sealed segment keeps a buffer that
// is at least as large as its batch.
func TestSealedSegmentsHoldNoBuffer(t *testing.T) {
	const segments, batch = 16, 1 << 20
	s, err := Open(t.TempDir(), Options{SegmentSizeMB: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	liveHeap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	data, before := bytes.Repeat([]byte{'v'}, batch), liveHeap()
	for i := range uint64(segments) {
		if err := s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	if grown := liveHeap() - before; grown > segments*batch/2 {
		t.Errorf("%d sealed segments hold %d MiB", segments, grown>>20)
	}
	for i := range uint64(segments) {
		var entry raft.Log
		if err := s.GetLog(i+1, &entry); err != nil || !bytes.Equal(entry.Data, data) {
			t.Errorf("entry %d: %d bytes, %v", i+1, len(entry.Data), err)
		}
	}
}
