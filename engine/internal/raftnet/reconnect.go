// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"time"

	"github.com/hashicorp/raft"
)

const reconnectPoll = 20 * time.Millisecond

// awaitFollower withholds a failed append from raft until the follower acknowledges a heartbeat again. Raft doubles its
// backoff with each failure, up to 10 s, and does not cut it short when the follower returns.
func (t *Transport) awaitFollower(id raft.ServerID, req *raft.AppendEntriesRequest) {
	if heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0; heartbeat || t.replicates == nil {
		return
	}
	tick := time.NewTicker(reconnectPoll)
	defer tick.Stop()
	for failed := time.Now(); t.replicates(id, req.Term) && t.lease.ackOf(id).Sent.Before(failed); {
		select {
		case <-tick.C:
		case <-t.ctx.Done():
			return
		}
	}
}
