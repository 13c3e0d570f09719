// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet"
)

// newRaft calls raft.NewRaft, and converts its panic over an unreadable entry into an error.
func newRaft(c *raft.Config, state raft.FSM, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, trans raft.Transport) (rf *raft.Raft, err error) {
	defer func() {
		switch broken := recover().(type) {
		case nil:
		case error:
			err = fmt.Errorf("%w: %w. Its disk lost synced data: check the disk, and give this server an empty store; it replicates the data from the other servers",
				contract.ErrLogDamaged, broken)
		default:
			panic(broken)
		}
	}()
	return raft.NewRaft(c, state, logs, stable, snaps, trans)
}

func raftConfig(t *contract.Timing, id string, log hclog.Logger) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(id)
	rc.Logger = log.Named("raft")
	rc.HeartbeatTimeout = t.HeartbeatTimeout
	rc.ElectionTimeout = t.ElectionTimeout
	rc.LeaderLeaseTimeout = t.LeaderLeaseTimeout
	rc.CommitTimeout = t.CommitTimeout
	rc.SnapshotInterval = t.SnapshotInterval
	rc.SnapshotThreshold = t.SnapshotThreshold
	rc.TrailingLogs = t.TrailingLogs
	rc.MaxAppendEntries = raftnet.BatchEntries // also the depth of the apply queue
	rc.BatchApplyCh = true                     // so that submitting an entry never blocks
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	return rc
}
