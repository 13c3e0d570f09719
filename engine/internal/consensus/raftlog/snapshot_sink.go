// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

// A snapshotSink writes a snapshot that is taken or received. Unlike raft's sink, it flushes the state while it is written,
// and leaves no files after a failure.
type snapshotSink struct {
	raft.SnapshotSink
	store       *Snapshots
	term, index uint64
	file        *os.File // the state, for the pacer
	writable    vfs.File // the state, for discard
	pacer       *vfs.Pacer
	written     atomic.Int64
	done        bool
}

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	defer s.activity.begin()()
	if err := damage.CheckStore(filepath.Dir(s.dir)); err != nil { // raft creates all missing directories
		return nil, err
	}
	sink := &snapshotSink{store: s, term: term, index: index}
	s.mu.Lock()
	s.mu.sinks = append(s.mu.sinks, sink)
	s.mu.Unlock()
	err := s.activity.write(func() (err error) {
		if err := iohook.Before(iohook.Call{Op: iohook.Create, Path: s.dir}); err != nil {
			return err
		}
		sink.SnapshotSink, err = s.writer.Create(version, index, term, c, configurationIndex, trans)
		if err != nil {
			return err
		}
		if err := sink.openState(); err != nil {
			return errors.Join(err, sink.SnapshotSink.Cancel())
		}
		return nil
	})
	if err != nil {
		sink.finish()
		return nil, err
	}
	sink.pacer = vfs.NewPacer(sink.file)
	return sink, nil
}

// openState opens the file that raft has created.
func (s *snapshotSink) openState() (err error) {
	path := filepath.Join(s.store.path(s.ID()+incompleteSuffix), stateFile)
	s.file, err = os.Open(path)
	if err != nil {
		return err
	}
	s.writable, err = vfs.OS{}.OpenReadWrite(path)
	return err
}

// report passes a call of raft's file store to a test's disk, as vfs.OS does for the engine's own calls.
func (s *snapshotSink) report(op iohook.Op, size int) error {
	return iohook.Before(iohook.Call{Op: op, Path: s.file.Name(), Len: int64(size)})
}

// Write implements io.Writer.
func (s *snapshotSink) Write(b []byte) (n int, err error) {
	err = s.store.activity.write(func() (err error) {
		if err := s.report(iohook.Write, len(b)); err != nil {
			return err
		}
		n, err = s.SnapshotSink.Write(b)
		s.written.Add(int64(n))
		s.pacer.Wrote(n)
		return err
	})
	return n, err
}

// Close makes the snapshot durable, and deletes the oldest one. Raft calls it twice.
func (s *snapshotSink) Close() error {
	if s.done {
		return nil
	}
	if err := s.store.activity.write(s.commit); err != nil {
		return errors.Join(err, s.Cancel())
	}
	s.store.activity.setFailure(nil)
	s.store.deleteOld()
	s.finish()
	return nil
}

func (s *snapshotSink) commit() error {
	if err := s.report(iohook.Sync, 0); err != nil {
		return err
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	name := snapshotName{s.ID(), s.term, s.index}
	meta, err := s.store.load(name)
	if err != nil {
		return err
	}
	s.store.add(&snapshot{snapshotName: name, meta: meta})
	return nil
}

// Cancel implements raft.SnapshotSink. It has no effect after Close.
func (s *snapshotSink) Cancel() error {
	if s.done {
		return nil
	}
	defer s.finish()
	return s.store.activity.write(s.discard)
}

// discard frees the space of the state. If raft cannot flush it, it neither closes nor deletes the file, and deleting an open
// file would free nothing.
func (s *snapshotSink) discard() error {
	_ = s.SnapshotSink.Cancel() // finish removes what it leaves
	own, err := s.file.Stat()
	if err != nil {
		return err
	}
	final, err := os.Stat(filepath.Join(s.store.path(s.ID()), stateFile))
	switch {
	case err == nil && os.SameFile(own, final): // Close failed after the rename, so raft does not rely on it
		return s.store.remove(s.ID())
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	state, ok := s.writable.(vfs.Truncater)
	if !ok {
		return errors.ErrUnsupported
	}
	return state.Truncate(0)
}

// finish releases the sink, and removes what this or an earlier failure has left.
func (s *snapshotSink) finish() {
	s.done = true
	if s.file != nil {
		_ = s.file.Close() // nothing was written through it
	}
	if s.writable != nil {
		_ = s.writable.Close() // its only change is to a file that is removed
	}
	s.store.mu.Lock()
	s.store.mu.sinks = slices.DeleteFunc(s.store.mu.sinks, func(other *snapshotSink) bool { return other == s })
	s.store.mu.Unlock()
	s.store.tidy()
}

// tidy removes the incomplete snapshots. A failure counts as a failed write, which the compactor retries.
func (s *Snapshots) tidy() {
	if err := s.activity.write(s.removeIncomplete); err != nil {
		s.log.Warn("could not remove an incomplete snapshot", "error", err)
	}
}

// removeIncomplete deletes the directories with a temporary name, except those that are being written.
func (s *Snapshots) removeIncomplete() error {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		id, incomplete := strings.CutSuffix(e.Name(), incompleteSuffix)
		if !incomplete || s.isBeingWritten(id) {
			continue
		}
		s.log.Info("removing an incomplete snapshot", "path", s.path(e.Name()))
		if err := (vfs.OS{}).RemoveAll(s.path(e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// isBeingWritten compares positions, because a sink learns its ID only after raft has created the directory.
func (s *Snapshots) isBeingWritten(id string) bool {
	name, ok := parseSnapshotName(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	return ok && slices.ContainsFunc(s.mu.sinks, func(sink *snapshotSink) bool { return sink.term == name.term && sink.index == name.index })
}

// written returns the bytes of the snapshots that are being written.
func (s *Snapshots) written() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sink := range s.mu.sinks {
		bytes += sink.written.Load()
	}
	return bytes
}
