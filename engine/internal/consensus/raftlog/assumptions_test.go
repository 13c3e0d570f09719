// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// These tests run a real raft on a Guard. The README of package raftnet lists what they assume, and the change to raft
// that makes each one fail.

// guardedRaft is a follower in term 1 that is the only voter, so it leads once time passes.
type guardedRaft struct {
	*raft.Raft
	guard   *Guard
	fsm     *raft.MockFSM
	peer    *raft.InmemTransport
	refused chan error // what Guard.Refused received
}

// fixedMembership is a monotonic log that refuses configurations.
type fixedMembership struct{ *raft.InmemStore }

func (fixedMembership) IsMonotonic() bool { return true }

func (l fixedMembership) StoreLogs(entries []*raft.Log) error {
	if entries[0].Type == raft.LogConfiguration {
		return errors.New("the disk is full")
	}
	return l.InmemStore.StoreLogs(entries)
}

// startGuardedRaft starts raft with a log of its configuration and the given entries.
func startGuardedRaft(t *testing.T, entries ...*raft.Log) *guardedRaft {
	t.Helper()
	_, own := raft.NewInmemTransport("b")
	_, peer := raft.NewInmemTransport("a")
	peer.Connect("b", own)
	g := &guardedRaft{fsm: new(raft.MockFSM), peer: peer, refused: make(chan error, 1)}
	store := raft.NewInmemStore()
	started := make(chan struct{})
	g.guard = &Guard{
		LogStore:  fixedMembership{store},
		Snapshots: raft.NewInmemSnapshotStore(),
		Applied:   func() uint64 { return 0 },
		Running:   func() bool { return true },
		Leads: func() bool {
			<-started
			return g.State() == raft.Leader
		},
		Refused: func(err error) {
			g.refused <- err
			<-t.Context().Done()
		},
	}
	c := raft.DefaultConfig()
	c.LocalID = "b"
	c.LogOutput = io.Discard
	err := raft.BootstrapCluster(c, store, store, g.guard.Snapshots, own, raft.Configuration{Servers: []raft.Server{{ID: "b", Address: "b"}}})
	if err := errors.Join(err, store.StoreLogs(entries)); err != nil {
		t.Fatal(err)
	}
	g.Raft, err = raft.NewRaft(c, g.fsm, g.guard, store, g.guard.Snapshots, own)
	if err != nil {
		t.Fatal(err)
	}
	close(started)
	t.Cleanup(func() { _ = g.Shutdown().Error() })
	return g
}

func TestRaftReplacesInventedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGuardedRaft(t, &raft.Log{Index: 2, Term: 1}, &raft.Log{Index: 3, Term: 1}, &raft.Log{Index: 4, Term: 1})
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a")}
		state := []byte{0x90} // an empty list in MessagePack
		snapshot := &raft.InstallSnapshotRequest{
			RPCHeader: header, SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogTerm: 2, LastLogIndex: 2, Size: 1,
			Configuration: raft.EncodeConfiguration(g.GetConfiguration().Configuration()), ConfigurationIndex: 1,
		}
		if err := g.peer.InstallSnapshot("b", "b", snapshot, new(raft.InstallSnapshotResponse), bytes.NewReader(state)); err != nil {
			t.Fatal(err)
		}
		accepts := func(index uint64) bool {
			req := &raft.AppendEntriesRequest{
				RPCHeader: header, Term: 2, PrevLogEntry: index - 1, PrevLogTerm: 2, LeaderCommitIndex: index,
				Entries: []*raft.Log{{Index: index, Term: 2, Data: []byte("real")}},
			}
			var resp raft.AppendEntriesResponse
			return g.peer.AppendEntries("b", "b", req, &resp) == nil && resp.Success
		}
		if accepts(4) {
			t.Error("raft appended after an invented entry")
		}
		if !accepts(3) {
			t.Error("raft rejected the entry that follows the snapshot")
		}
		synctest.Wait()
		if got := g.fsm.Logs(); len(got) != 1 || string(got[0]) != "real" || g.LastIndex() != 3 {
			t.Errorf("raft applied %q, and its log ends at %d", got, g.LastIndex())
		}
	})
}

func TestRaftNeverUsesRefusedConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGuardedRaft(t)
		<-g.LeaderCh()
		g.AddNonvoter("c", "c", 0, 0)
		synctest.Wait()
		if len(g.refused) == 0 {
			t.Error("the guard did not stop the engine")
		}
		if got := g.GetConfiguration().Configuration().Servers; len(got) != 1 {
			t.Errorf("raft uses the servers %v", got)
		}
	})
}

func TestRaftStartsWithLastConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		uncommitted := raft.Configuration{Servers: []raft.Server{{ID: "b", Address: "b"}, {ID: "c", Address: "c"}}}
		g := startGuardedRaft(t, &raft.Log{Index: 2, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(uncommitted)})
		got, err := LastConfiguration(g.guard, g.guard.Snapshots)
		if want := g.GetConfiguration().Configuration(); err != nil || !slices.Equal(got.Servers, want.Servers) {
			t.Errorf("LastConfiguration returns %v, %v, but raft uses %v", got, err, want)
		}
	})
}
