// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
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
