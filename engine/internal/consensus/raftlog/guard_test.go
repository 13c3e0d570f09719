// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotAt returns a store with a snapshot at index, or an empty store for 0.
func snapshotAt(t *testing.T, index uint64) raft.SnapshotStore {
	t.Helper()
	snaps := raft.NewInmemSnapshotStore()
	if index > 0 {
		if _, err := snaps.Create(1, index, 3, raft.Configuration{}, 1, nil); err != nil {
			t.Fatal(err)
		}
	}
	return snaps
}

func TestReplaceLog(t *testing.T) {
	for name, tc := range map[string]struct{ snapshot, first, last uint64 }{
		"no snapshot":                  {0, 1, 10},
		"a snapshot of the log":        {7, 1, 10},
		"the log ends with it":         {10, 1, 10},
		"a snapshot replaced this log": {20, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			logs := raft.NewInmemStore()
			for i := range uint64(10) {
				if err := logs.StoreLog(&raft.Log{Index: i + 1, Term: 1}); err != nil {
					t.Fatal(err)
				}
			}
			if err := DropIfOutdated(logs, snapshotAt(t, tc.snapshot)); err != nil {
				t.Fatal(err)
			}
			first, _ := logs.FirstIndex()
			last, _ := logs.LastIndex()
			if first != tc.first || last != tc.last {
				t.Errorf("the log has %d to %d", first, last)
			}
		})
	}
}

// refusing is a log that fails every append.
type refusing struct{ raft.LogStore }

var errFull = errors.New("no space left on device")

func (refusing) StoreLogs([]*raft.Log) error { return errFull }

// A leader's raft keeps using a configuration that its log refused, so the engine must exit. A follower has not applied
// the configuration, and raft discards other entries.
func TestRefusedConfiguration(t *testing.T) {
	for name, tc := range map[string]struct {
		leads bool
		last  raft.LogType
		ends  bool
	}{
		"a leader's configuration":   {true, raft.LogConfiguration, true},
		"a leader's command":         {true, raft.LogCommand, false},
		"a follower's configuration": {false, raft.LogConfiguration, false},
	} {
		t.Run(name, func(t *testing.T) {
			var refused error
			l := &Guard{LogStore: refusing{}, Leads: func() bool { return tc.leads }, Refused: func(err error) { refused = err }}
			if err := l.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2, Type: tc.last}}); !errors.Is(err, errFull) {
				t.Errorf("StoreLogs returned %v", err)
			}
			if tc.ends != errors.Is(refused, errFull) {
				t.Errorf("Refused received %v", refused)
			}
		})
	}
}

// hanging is a log whose reads block until its channel is closed.
type hanging struct {
	raft.LogStore
	answers chan struct{}
}

func (h hanging) GetLog(uint64, *raft.Log) error { <-h.answers; return nil }

// A blocked read of an entry that is due to be applied blocks the leader, so it counts as a stall. A read of an old
// entry for a lagging follower does not, and must not cause a leadership transfer.
func TestEntryToApplyIsAwaited(t *testing.T) {
	for index, want := range map[uint64]time.Duration{7: 0, 8: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			disk := hanging{answers: make(chan struct{})}
			l := &Guard{LogStore: disk, Applied: func() uint64 { return 7 }}
			go func() { _ = l.GetLog(index, new(raft.Log)) }()
			time.Sleep(time.Second)
			if got := l.pending.longest(); got != want {
				t.Errorf("entry %d has been awaited for %v, want %v", index, got, want)
			}
			close(disk.answers)
			synctest.Wait()
			if got := l.pending.longest(); got != 0 {
				t.Errorf("entry %d was read, but is still pending for %v", index, got)
			}
		})
	}
}

func TestDropCovered(t *testing.T) {
	for snapshot, want := range map[uint64]uint64{4: 5, 5: 6, 6: 7, 7: 7} {
		logs, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		_, err := snaps.Create(raft.SnapshotVersionMax, snapshot, 1, raft.Configuration{}, 0, nil)
		err = errors.Join(err, logs.StoreLogs([]*raft.Log{{Index: 5}, {Index: 6}, {Index: 7}}), DropCovered(logs, snaps))
		if first, _ := logs.FirstIndex(); err != nil || first != want {
			t.Errorf("with a snapshot at %d, the log starts at %d, want %d: %v", snapshot, first, want, err)
		}
	}
}
