// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// pacedSink has a snapshot go to the disk as it is written. Raft syncs it once, at its end.
type pacedSink struct {
	raft.SnapshotSink
	file  *os.File // the one that the sink writes to; nil where it is not known
	pacer *vfs.Pacer
}

// paced paces a sink of the store in dir. Without that the sink works as it did.
func paced(sink raft.SnapshotSink, dir string) *pacedSink {
	s := &pacedSink{SnapshotSink: sink}
	if dir != "" {
		s.file, _ = os.Open(filepath.Join(dir, "snapshots", sink.ID()+".tmp", "state.bin")) // raft's names
		s.pacer = vfs.NewPacer(s.file)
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

// done lets go of the file.
func (s *pacedSink) done() {
	if s.file != nil {
		_ = s.file.Close() // nothing was written through it
	}
}
