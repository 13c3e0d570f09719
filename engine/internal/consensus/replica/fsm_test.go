// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// observed records the indexes of the entries that it sees.
type observed []uint64

func (o *observed) Observe(e *raft.Log) bool { *o = append(*o, e.Index); return false }
func (*observed) Restored()                  {}

// TestStoppedStateIsNotObserved checks that no marker hashes a state that lacks an entry.
func TestStoppedStateIsNotObserved(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		var (
			seen    observed
			failure error
		)
		l.SetObserver(&seen)
		l.opts.OnFail = func(err error) { failure = err }
		l.Apply(&raft.Log{Index: 1, Data: kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel() + 1})})
		l.Apply(&raft.Log{Index: 2, Data: kv.AppendBatchHeader(nil)})
		if !errors.Is(failure, kv.ErrVersion) || !slices.Equal(seen, observed{1}) {
			t.Errorf("the replica failed with %v, and the observer saw the entries %v", failure, seen)
		}
	})
}
