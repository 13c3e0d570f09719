// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/reclaim"
)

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
