// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

var errMissed = errors.New("no Holdfast server is reachable and Consul is fenced, so this node may have missed the switch to Holdfast")

// Forwarding reports whether Consul serves the node's clients, and if so, why it cannot at present. It does not block.
func (f *Front) Forwarding() (forwards bool, _ error) {
	s := f.situation()
	if !s.phase.ServedByConsul() {
		return false, nil
	}
	if s.missed {
		return true, errMissed
	}
	if err := f.cfg.Agent.failure(); err != nil {
		return true, fmt.Errorf("it cannot reach the Consul agent: %w", err)
	}
	return true, nil
}

// Problems returns what the node's status shows about the move. It does not block.
func (f *Front) Problems() []api.Problem {
	f.mu.Lock()
	unready := f.mu.unready
	f.mu.Unlock()
	var p api.Problem
	switch _, err := f.Forwarding(); {
	case errors.Is(err, errMissed):
		p = api.Problem{What: "this node refuses reads", Next: "Restore its connection to the Holdfast servers"}
		p.Why, p.Failing, p.Kind = err.Error(), true, string(health.CutOff)
	case err != nil:
		p = api.Problem{What: "this node cannot forward requests to Consul", Next: "Start the agent, or correct the addresses in consul_agent"}
		p.Why, p.Failing, p.Kind = err.Error(), true, string(health.LinkFailed)
	case unready: // the reason may name services, and the status is public
		p = api.Problem{
			What: "this machine is not ready for the move from Consul", Why: "its services cannot be copied, or its clients can bypass this node",
			Next: "Run holdfast migrate -status for the reason, or read this node's log", Kind: string(health.Other),
		}
	default:
		return nil
	}
	return []api.Problem{p}
}
