// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// The kernel fails the write, so that raft's own flush fails too. Raft's Cancel then leaves the file, and keeps it open.
// The limit applies to the process, so the test must not be parallel.
func TestFailedSnapshotFreesItsSpace(t *testing.T) {
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	limit := func(bytes uint64) {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: bytes, Max: old.Max}); err != nil {
			t.Fatal(err)
		}
	}
	for name, end := range map[string]func(*snapshotSink) error{"Cancel": (*snapshotSink).Cancel, "Close": (*snapshotSink).Close} {
		s := openSnapshots(t.TempDir(), nil)
		sink := createSink(t, s, 5)
		state := must(os.Open(sink.file.Name()))
		limit(1 << 20)
		_, err := sink.Write(make([]byte, 2<<20))
		limit(old.Cur)
		if !errors.Is(err, syscall.EFBIG) {
			t.Fatalf("the write returned %v", err)
		}
		if err := end(sink); (err != nil) != (name == "Close") {
			t.Errorf("%s returned %v", name, err)
		}
		wantDirectories(t, s, 0)
		if size := must(state.Stat()).Size(); size != 0 {
			t.Errorf("after %s, the open file still has %d bytes", name, size)
		}
		_ = state.Close() // it was only read
	}
}
