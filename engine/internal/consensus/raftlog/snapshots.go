// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/reclaim"
)

// Snapshot returns a snapshot of the state machine. Once it is persisted, the log up to here counts as compacted.
func (c *Compactor) Snapshot(m *kv.StateMachine) raft.FSMSnapshot {
	c.refused.Store(0)
	return &fsmSnapshot{s: m.Snapshot(), c: c, upTo: c.log.bytes(), data: c.data()}
}

// Restore replaces the state machine's state with a snapshot.
func (c *Compactor) Restore(m *kv.StateMachine, r io.Reader) error {
	snapshot := &countingReader{Reader: r}
	if err := m.Restore(snapshot); err != nil {
		return err
	}
	c.log.restored(snapshot.n)
	c.savedData.Store(c.data())
	c.incoming.Store(0)
	c.refused.Store(0)
	return nil
}

// Offered implements raftnet.SnapshotSpace. The budget reserves the space from then on, so that evidence gives way and the
// status reports a disk that is too small.
func (c *Compactor) Offered(size int64) error {
	c.incoming.Store(size)
	return c.checkFit(c.disk.Budget().Size, size)
}

// shrinkShare is the part of the data, as a divisor, whose deletion is worth a new snapshot for a follower.
const shrinkShare = 16

// TransferFailed implements raftnet.SnapshotSpace.
func (c *Compactor) TransferFailed() { c.undelivered.Store(true) }

// shrunk reports whether a new snapshot would be notably smaller than the newest, and so may fit on a follower's disk.
func (c *Compactor) shrunk() bool {
	saved := c.savedData.Load()
	return c.data() < saved-saved/shrinkShare
}

// SnapshotFacts returns the snapshots' part of the facts about the store. It reads memory only.
func (c *Compactor) SnapshotFacts() health.SnapshotFacts {
	facts := c.files.activity.facts()
	facts.Awaited = c.incoming.Load() > 0
	return facts
}

// errNoSpace is wrapped by the error for a snapshot that was not written because it would fill the disk.
var errNoSpace = errors.New("the snapshot does not fit")

func (c *Compactor) checkFit(disk space.Size, size int64) error {
	if disk.Fits(size) {
		return nil
	}
	return fmt.Errorf("%w next to the log in %s: it has %d KB, and %d KB are free. Delete keys or other files, or enlarge the disk",
		errNoSpace, c.dir, size>>10, disk.Free>>10)
}

type fsmSnapshot struct {
	s    *kv.Snapshot
	c    *Compactor
	upTo int64 // bytes of the log that the snapshot covers
	data int64 // bytes of its state in memory
}

// Persist implements raft.FSMSnapshot. Raft cancels the sink after an error.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.admit(); err != nil {
		return err
	}
	size, err := s.s.WriteTo(sink)
	if err != nil {
		return fmt.Errorf("writing snapshot %s: %w", sink.ID(), err)
	}
	var earlier []string // Close deletes the oldest, whose blocks are freed gradually
	for _, one := range s.c.files.list() {
		earlier = append(earlier, filepath.Join(s.c.files.path(one.id), stateFile))
	}
	s.c.closing.Store(size)
	defer s.c.closing.Store(0)
	if err := reclaim.After(sink.Close, earlier...); err != nil {
		return err
	}
	s.c.log.saved(s.upTo, size)
	s.c.savedData.Store(s.data)
	s.c.undelivered.Store(false)
	return nil
}

// admit returns an error unless the snapshot fits. If space is tight, it measures the snapshot by encoding it: an estimate
// could refuse the very snapshot that frees the disk.
func (s *fsmSnapshot) admit() error {
	disk := s.c.disk.QuerySize()
	if disk.Fits(2 * max(s.c.disk.Budget().Need, s.data)) {
		return nil
	}
	size, err := s.s.WriteTo(io.Discard)
	if err != nil {
		return err
	}
	err = s.c.checkFit(s.c.disk.QuerySize(), size)
	if err != nil {
		s.c.refused.Store(size)
	}
	return err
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
