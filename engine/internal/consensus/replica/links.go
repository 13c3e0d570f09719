// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/readiness"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A leader keeps its lease as long as its heartbeats are acknowledged, even if its links lose large packets or the others
// cannot connect to it. The servers are then not ready, so load balancers send no write that could reveal the fault. The
// leader therefore acts on the probes of package peernet, and its watchdog looks for a server with working links.

// otherVoters returns the other voters as this server, the leader, reaches them.
func (r *Replica) otherVoters() (all readiness.Voters) {
	for _, s := range r.followingVoters() {
		link := r.opts.Endpoint.Link(string(s.ID))
		all = append(all, readiness.Voter{
			ID: string(s.ID), Sends: link.Sends(), LosesLarge: link.Fault == peernet.LargePacketLoss, Returns: !link.NoReturn,
		})
	}
	return all
}

// cannotCommit returns why this server, the leader, cannot commit writes, or nil. It does not block.
func (r *Replica) cannotCommit() error {
	if ids := r.otherVoters().Blocking(); len(ids) > 0 {
		return fmt.Errorf("large packets are lost on the links from %s to %s", r.opts.Node, nodeNames(ids))
	}
	return r.NoProgress()
}

func nodeNames(ids []string) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = peernet.NodeOf(id)
	}
	return strings.Join(names, ", ")
}
