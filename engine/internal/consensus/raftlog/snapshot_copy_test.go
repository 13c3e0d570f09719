// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestRaiseTerm(t *testing.T) {
	t.Parallel()
	key := []byte("CurrentTerm")
	snaps := raft.NewInmemSnapshotStore()
	if _, err := snaps.Create(1, 10, 5, raft.Configuration{}, 1, peerEncoder{}); err != nil {
		t.Fatal(err)
	}
	for stored, want := range map[uint64]uint64{3: 5, 7: 7} {
		stable := raft.NewInmemStore()
		if err := errors.Join(stable.SetUint64(key, stored), RaiseTerm(stable, snaps)); err != nil {
			t.Fatal(err)
		}
		if got, err := stable.GetUint64(key); err != nil || got != want {
			t.Errorf("term %d became %d, %v", stored, got, err)
		}
	}
}
