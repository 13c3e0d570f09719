// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

// The test fails without isOutdatedSnapshot, or if the sender takes no new snapshot.
func TestOutdatedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, others, _ := newElector(t, time.Hour)
		b.await = raft.Future.Error
		committed := twoEntries()
		committed.LeaderCommitIndex = 3
		if err := others.AppendEntries("b", "b", committed, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		state := []byte{0x90} // an empty list in MessagePack
		req := &raft.InstallSnapshotRequest{
			RPCHeader: raftnettest.Header("a"), SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogTerm: 2, LastLogIndex: 2, Size: 1,
			Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: b.raft.Servers()}), ConfigurationIndex: 1,
		}
		var resp raft.InstallSnapshotResponse
		err := others.InstallSnapshot("b", "b", req, &resp, bytes.NewReader(state))
		if err != nil || resp.Success || b.raft.Applied() != 3 {
			t.Fatalf("as the receiver: %+v, %v, applied %d", resp, err, b.raft.Applied())
		}

		go func() { b.rejectSnapshot(<-others.Consumer(), nil) }()
		err = b.sendSnapshot("a", "a", req, &resp, bytes.NewReader(state))
		if err != nil || resp.Success || b.raft.SnapshotPosition().Index != 3 {
			t.Errorf("as the sender: %+v, %v, snapshot at %v", resp, err, b.raft.SnapshotPosition())
		}
	})
}
