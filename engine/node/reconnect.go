// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"time"

	"github.com/hashicorp/raft"
)

// awaitFollower withholds a failed append from raft until the follower acknowledges a heartbeat again. Raft doubles its
// backoff with each failure, up to 10 s, and does not cut it short when the follower returns.
func (t *transport) awaitFollower(id raft.ServerID, req *raft.AppendEntriesRequest) {
	if heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0; heartbeat || t.replicates == nil {
		return
	}
	tick := time.NewTicker(watchdogTick)
	defer tick.Stop()
	for failed := time.Now(); t.replicates(id, req.Term) && t.lease.ackOf(id).sent.Before(failed); {
		select {
		case <-tick.C:
		case <-t.ctx.Done():
			return
		}
	}
}

// replicates reports whether this server leads a term and has a follower in its configuration.
func (p *partition) replicates(id raft.ServerID, term uint64) bool {
	r := p.running.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term && p.addressOf(id) != ""
}
