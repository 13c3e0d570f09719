// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"errors"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
)

// An engine returns its memory only while it allocates less than a tenth of the rate of a scrub. The test fails on Linux if each
// uncached read allocates its buffer.
func TestScrubLeavesLittleGarbage(t *testing.T) {
	const entries, size = 16, 1 << 20
	s, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	data := bytes.Repeat([]byte{'v'}, size)
	var batch []*raft.Log
	for i := range uint64(entries) {
		batch = append(batch, &raft.Log{Index: i + 1, Term: 1, Data: data})
	}
	// One batch stays in one segment, and the next append waits until that is sealed.
	if err := errors.Join(s.StoreLogs(batch), s.StoreLog(&raft.Log{Index: entries + 1, Term: 1})); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	read := 0
	runtime.ReadMemStats(&before)
	err = s.Scrub(t.Context(), func(n int) error {
		read += n
		return nil
	})
	runtime.ReadMemStats(&after)
	if err != nil || read < entries*size {
		t.Fatalf("the scrub read %d bytes: %v", read, err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(read/10) {
		t.Errorf("the scrub allocated %d KiB to read %d KiB", allocated>>10, read>>10)
	}
}
