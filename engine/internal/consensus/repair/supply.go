// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/refill"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Supply lets damaged servers fetch entries and snapshots from this one, until the replica stops.
func (p *Repairer) Supply(endpoint *peernet.Endpoint, node string) {
	s := refill.Supplier{Log: p.r.Log(), Snapshots: p.opts.Snapshots, Policy: p.policy, Spawn: p.r.Spawn}
	s.Listen(p.r.Context(), endpoint, node)
}

func (p *Repairer) policy() (refill.Policy, error) {
	if !p.r.Running() {
		return refill.Policy{}, errors.New("it has not joined the cluster")
	}
	if err := p.r.Status().Err; err != nil { // the snapshots of a quarantined server may be wrong
		return refill.Policy{}, err
	}
	return refill.Policy{Disabled: !autoRepair(p.opts.Settings().Set), Leads: p.r.LeaderInfo().Ready}, nil
}
