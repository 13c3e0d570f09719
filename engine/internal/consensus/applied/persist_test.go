// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A polledRaft counts how often its applied index is read.
type polledRaft struct{ applied, polls atomic.Uint64 }

func (r *polledRaft) Applied() uint64 {
	r.polls.Add(1)
	return r.applied.Load()
}

func (*polledRaft) Following() (uint64, raft.ServerID) { return 3, "" }

// The test fails if the writer polls a saved log, sleeps before the entries are applied, or misses an append or a snapshot.
func TestPersistSleepsUntilLogGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, file, stop := new(polledRaft), File{t.TempDir(), "a"}, make(chan struct{})
		tracker := NewTracker(r)
		defer close(stop)
		go tracker.Persist(stop, file, func() time.Duration { return 0 }, hclog.NewNullLogger())
		apply := func(index uint64) {
			t.Helper()
			time.Sleep(time.Minute) // the commit is late
			r.applied.Store(index)
			synctest.Sleep(writeInterval)
			saved, err := file.read()
			if err != nil || saved.log.end() != index {
				t.Errorf("the file ends at %d, want %d: %v", saved.log.end(), index, err)
			}
			time.Sleep(2 * syncInterval)
			r.polls.Store(0)
			time.Sleep(time.Minute)
			if polls := r.polls.Load(); polls > 0 {
				t.Errorf("%d polls after entry %d was saved", polls, index)
			}
		}
		tracker.Storing(logOf("122"))
		apply(3)
		tracker.Storing(logOf("12233")[3:])
		apply(5)
		must(t, tracker.Installing(snapshotOf("1223333")))
		apply(7)
	})
}
