// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Applying a checkpoint changes neither the index nor the snapshot of a state machine that is unaware of checkpoints.
func TestCheckpointIsNoCommand(t *testing.T) {
	m := kv.New()
	if _, err := m.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpPut, Key: "k", Value: []byte("v")})); err != nil {
		t.Fatal(err)
	}
	snapshot := func() []byte {
		var b bytes.Buffer
		if _, err := m.Snapshot().WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	before := snapshot()
	results, err := m.Apply(checkpointData)
	if err != nil || len(results) != 0 || m.Index() != 1 {
		t.Errorf("%d results, index %d, %v", len(results), m.Index(), err)
	}
	if !bytes.Equal(before, snapshot()) {
		t.Error("the snapshot changed")
	}
}

// Only one checkpoint is outstanding at a time, so checkpoints do not fill raft's queue while a disk hangs.
func TestOneCheckpointAtATime(t *testing.T) {
	at := time.Unix(1000, 0)
	last := pendingCheckpoint{term: 3, applied: 7, at: at}
	for _, tc := range []struct {
		name          string
		term, applied uint64
		after         time.Duration
		want          bool
	}{
		{"in flight", 3, 7, time.Second, true},
		{"applied", 3, 8, time.Second, false},
		{"another term: it was lost or is in the log", 4, 7, time.Second, false},
		{"timed out", 3, 7, checkpointTimeout, false},
	} {
		if got := last.outstanding(tc.term, tc.applied, at.Add(tc.after)); got != tc.want {
			t.Errorf("%s: outstanding is %v", tc.name, got)
		}
	}
	if (pendingCheckpoint{}).outstanding(3, 0, at) {
		t.Error("outstanding although no checkpoint was requested")
	}
}
