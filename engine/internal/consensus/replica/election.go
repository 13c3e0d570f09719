// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// prepareElection connects to the voters that may succeed a silent leader. The election, the first append and the first
// forwarded write would otherwise each wait three round trips for a handshake.
func (r *Replica) prepareElection() {
	_, leader := r.running.Following()
	for _, s := range r.running.Servers() {
		if s.Suffrage != raft.Voter || s.ID == leader || string(s.ID) == r.id {
			continue
		}
		to := peernet.Peer{ID: string(s.ID), Addr: string(s.Address)}
		for _, kind := range []peernet.Kind{peernet.KindRaft, peernet.KindAppend, peernet.KindForward} {
			r.Spawn(func() { r.opts.Endpoint.Prepare(r.ctx, to, kind) })
		}
	}
}

// electSoleVoter starts an election if there is no other server whose heartbeat raft could be waiting for. Call it before
// WatchLeader, which changes the same timeout.
func (r *Replica) electSoleVoter() {
	t := &r.opts.Timing
	if servers := r.running.Servers(); !t.ElectSoleVoter || len(servers) != 1 || string(servers[0].ID) != r.id {
		return
	}
	for _, timeout := range []time.Duration{t.LeaderLeaseTimeout, t.HeartbeatTimeout} { // a lower timeout makes raft check immediately
		if err := r.running.Reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = timeout }); err != nil {
			r.log.Debug("the election waits for the heartbeat timeout", "error", err)
		}
	}
}
