// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func createSink(t *testing.T, s *Snapshots, index uint64) *snapshotSink {
	t.Helper()
	sink, ok := must(s.Create(1, index, 1, twoServers, 1, peerEncoder{})).(*snapshotSink)
	if !ok {
		t.Fatal("the store returned another sink")
	}
	return sink
}

func importSnapshot(s *Snapshots, index uint64) error {
	return s.Import(raft.SnapshotMeta{Version: 1, Index: index, Term: 1, Configuration: twoServers}, func(w io.Writer) error {
		_, err := w.Write([]byte("state"))
		return err
	})
}

func wantDirectories(t *testing.T, s *Snapshots, want int) {
	t.Helper()
	if got := must(os.ReadDir(s.dir)); len(got) != want {
		t.Errorf("the store has %v, want %d directories", got, want)
	}
}

// The sink flushes the state while writing. Neither the cleanup after another sink nor a late Cancel alters it.
func TestPacedSink(t *testing.T) {
	s := openSnapshots(t.TempDir(), nil)
	sink := createSink(t, s, 5)
	state := bytes.Repeat([]byte("0123456789abcdef"), 5<<15)
	must(sink.Write(state))
	if sink.pacer.Sent() == 0 || s.written() != int64(len(state)) {
		t.Errorf("%d bytes were flushed, and %d counted", sink.pacer.Sent(), s.written())
	}
	var got bytes.Buffer
	err := errors.Join(createSink(t, s, 6).Cancel(), sink.Close(), sink.Cancel(), s.Export(sink.ID(), &got))
	if err != nil || !bytes.Equal(got.Bytes(), state) {
		t.Errorf("%d bytes, %v", got.Len(), err)
	}
}

func TestFailedSnapshotLeavesNothing(t *testing.T) {
	for _, op := range []iohook.Op{iohook.Create, iohook.Write, iohook.Sync, iohook.Read} { // the read follows the rename
		dir := t.TempDir()
		s := openSnapshots(dir, nil)
		writeSnapshot(t, s, dir, 4)
		uninstall := iohook.Install(dir, func(call iohook.Call) error {
			if call.Op == op {
				return syscall.EIO
			}
			return nil
		})
		err := importSnapshot(s, 5)
		uninstall()
		if facts := s.activity.facts(); err == nil || facts.WriteError == "" {
			t.Errorf("a failed %v: got %v and %+v", op, err, facts)
		}
		wantDirectories(t, s, 1)
		err = errors.Join(importSnapshot(s, 6), s.Scrub(unpaced))
		if facts := s.activity.facts(); err != nil || facts.WriteError != "" {
			t.Errorf("after a failed %v: got %v and %+v", op, err, facts)
		}
	}
}

// Two snapshots of one index have the same name within a millisecond.
func TestFailedSnapshotSparesItsNamesake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openSnapshots(t.TempDir(), nil)
		first := importSnapshot(s, 5)
		second := importSnapshot(s, 5)
		if err := errors.Join(first, s.Scrub(unpaced)); err != nil || second == nil {
			t.Errorf("the first: %v; the second: %v", err, second)
		}
		wantDirectories(t, s, 1)
		time.Sleep(failureMemory)
		if facts := s.activity.facts(); facts.WriteError != "" {
			t.Errorf("the failure is never forgotten: %+v", facts)
		}
	})
}

func TestEverySnapshotCallIsWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := openSnapshots(dir, nil)
		calls := 0
		defer iohook.Install(dir, func(call iohook.Call) error {
			calls++
			time.Sleep(time.Second)
			if s.activity.facts().Call < time.Second {
				t.Errorf("the verdict misses the call %v on %s", call.Op, call.Path)
			}
			return nil
		})()
		var id string
		for index := range uint64(3) {
			id = filepath.Base(writeSnapshot(t, s, dir, index+1))
		}
		_, state, err := s.Open(id)
		if err != nil {
			t.Fatal(err)
		}
		must(io.Copy(io.Discard, state))
		err = errors.Join(state.Close(), s.Export(id, io.Discard), s.Scrub(unpaced), s.dropOlder())
		if facts := s.activity.facts(); err != nil || calls == 0 || facts.Call != 0 {
			t.Errorf("after %d calls: %v and %+v", calls, err, facts)
		}
	})
}

func TestOlderSnapshotGivesWayOnlyToAnIntactOne(t *testing.T) {
	dir := t.TempDir()
	var reported []error
	s := openSnapshots(dir, &reported)
	writeSnapshot(t, s, dir, 4)
	writeSnapshot(t, s, dir, 5)
	for range 2 {
		if err := s.dropOlder(); err != nil || s.Intact()[0].Index != 5 {
			t.Fatalf("%v, and %+v are left", err, s.Intact())
		}
		wantDirectories(t, s, 1)
	}
	flipLastBit(t, filepath.Join(writeSnapshot(t, s, dir, 6), stateFile))
	if err := s.dropOlder(); !errors.Is(err, vfs.ErrCorrupt) || len(reported) != 1 {
		t.Errorf("got %v, and reported %v", err, reported)
	}
	wantDirectories(t, s, 2)
}
