// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/reclaim"
)

// Snapshot returns a snapshot of the state machine. Once it is persisted, the log up to here counts as compacted.
func (c *Compactor) Snapshot(m *kv.StateMachine) raft.FSMSnapshot {
	return &fsmSnapshot{s: m.Snapshot(), dir: c.dir, log: &c.log, written: &c.written, upTo: c.log.bytes()}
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
	s       *kv.Snapshot
	dir     string // of the partition
	log     *logSizes
	written *atomic.Int64
	upTo    int64 // bytes of the log that the snapshot covers
}

// Persist implements raft.FSMSnapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	to := paced(sink, s.dir)
	defer to.done()
	defer s.written.Store(0)
	size, err := s.s.WriteTo(countingWriter{to, s.written})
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

// countingWriter counts the bytes that are written.
type countingWriter struct {
	io.Writer
	n *atomic.Int64
}

func (c countingWriter) Write(b []byte) (int, error) {
	n, err := c.Writer.Write(b)
	c.n.Add(int64(n))
	return n, err
}

// pacedSink flushes a snapshot to the disk while it is written. Raft syncs it only once, at the end.
type pacedSink struct {
	raft.SnapshotSink
	file  *os.File // the file that the sink writes to; nil if unknown
	pacer *vfs.Pacer
	older []string // the files of earlier snapshots
}

// paced wraps a sink of the snapshot store in dir. If the file is not found, the sink works without pacing.
func paced(sink raft.SnapshotSink, dir string) *pacedSink {
	s := &pacedSink{SnapshotSink: sink}
	if dir != "" {
		s.file, _ = os.Open(filepath.Join(dir, SnapshotDir, sink.ID()+incompleteSuffix, stateFile))
		s.pacer = vfs.NewPacer(s.file)
		s.older, _ = filepath.Glob(filepath.Join(dir, SnapshotDir, "*[0-9]", stateFile))
	}
	return s
}

// Write implements io.Writer.
func (s *pacedSink) Write(b []byte) (int, error) {
	n, err := s.SnapshotSink.Write(b)
	if s.file != nil {
		s.pacer.Wrote(n)
	}
	return n, err
}

// Close makes the snapshot durable. The store then deletes the oldest one, whose blocks are freed gradually.
func (s *pacedSink) Close() error { return reclaim.After(s.SnapshotSink.Close, s.older...) }

// done closes the file.
func (s *pacedSink) done() {
	if s.file != nil {
		_ = s.file.Close() // nothing was written through it
	}
}
