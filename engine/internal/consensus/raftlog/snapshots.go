// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Snapshot returns a snapshot of the state machine. Once it is persisted, the log up to here counts as compacted.
func (c *Compactor) Snapshot(m *kv.StateMachine) raft.FSMSnapshot {
	return &fsmSnapshot{s: m.Snapshot(), dir: c.dir, log: &c.log, upTo: c.log.bytes()}
}

// Restore replaces the state machine's state with a snapshot.
func (c *Compactor) Restore(m *kv.StateMachine, r io.Reader) error {
	snapshot := &countingReader{Reader: r}
	if err := m.Restore(snapshot); err != nil {
		return err
	}
	c.log.restored(snapshot.n)
	return nil
}

type fsmSnapshot struct {
	s    *kv.Snapshot
	dir  string // of the partition
	log  *logSizes
	upTo int64 // bytes of the log that the snapshot covers
}

// Persist implements raft.FSMSnapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	to := paced(sink, s.dir)
	defer to.done()
	size, err := s.s.WriteTo(to)
	if err != nil {
		_ = sink.Cancel() // the write's error is returned
		return fmt.Errorf("writing snapshot %s: %w", sink.ID(), err)
	}
	if err := to.Close(); err != nil {
		return err
	}
	s.log.saved(s.upTo, size)
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}

// countingReader counts the bytes that are read.
type countingReader struct {
	io.Reader
	n int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += int64(n)
	return n, err
}
