// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"bytes"
	"io"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// The sink finds the store's state file, flushes it while writing, and does not alter the data.
func TestPacedSink(t *testing.T) {
	dir := t.TempDir()
	snaps, err := raft.NewFileSnapshotStoreWithLogger(dir, 1, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	_, trans := raft.NewInmemTransport("a")
	sink, err := snaps.Create(1, 2, 3, raft.Configuration{}, 1, trans)
	if err != nil {
		t.Fatal(err)
	}
	s := paced(sink, dir)
	if s.file == nil {
		t.Fatal("state file not found: raft's snapshot layout has changed")
	}
	part := bytes.Repeat([]byte("0123456789abcdef"), 1<<15)
	for range 5 {
		if _, err := s.Write(part); err != nil {
			t.Fatal(err)
		}
	}
	if s.pacer.Sent() == 0 {
		t.Error("the pacer flushed nothing")
	}
	s.done()
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	_, r, err := snaps.Open(sink.ID())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }() // it was only read
	if b, err := io.ReadAll(r); err != nil || !bytes.Equal(b, bytes.Repeat(part, 5)) {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}
