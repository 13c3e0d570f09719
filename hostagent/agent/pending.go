// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Pending implements agentapi.Backend. Outside systemd mode, the agent has no pending disk operations other than
// replacing lost stores.
func (a *Agent) Pending(ctx context.Context) (agentapi.Pending, error) {
	p := agentapi.Pending{Operations: []agentapi.Operation{}}
	a.awaitRequestedConvergence(ctx)
	give, err := a.takeTurn(ctx)
	if err != nil {
		return p, err
	}
	defer give()
	a.mu.Lock()
	spec, stores := a.mu.spec, a.mu.stores
	a.mu.Unlock()
	if spec == nil {
		return p, nil
	}
	ops, problems, err := a.operations(ctx, spec, stores, true)
	if err != nil && len(problems) == 0 {
		return p, err
	}
	if lost, err := a.lostDirectories(spec, stores, true); err == nil { // the convergence has already reported any refusal
		ops = append(lost, ops...)
	}
	steps, due := a.pendingProvision(spec)
	p.Operations = append(append(p.Operations, steps...), ops...)
	p.Operations = append(p.Operations, slices.Concat(a.pendingEngine(ctx), a.pendingSoak())...)
	p.Problems = slices.Concat(due, problems, a.damaged(spec, stores))
	return p, nil
}

// awaitRequestedConvergence waits up to convergenceWait for a requested convergence, so that its work is not reported as needing a PUT.
func (a *Agent) awaitRequestedConvergence(ctx context.Context) {
	a.mu.Lock()
	c := a.mu.next
	a.mu.Unlock()
	if !a.opts.Systemd || c == nil {
		return // outside systemd mode, convergences are requested only with a spec
	}
	select {
	case <-c.ended:
	case <-ctx.Done():
	case <-time.After(convergenceWait):
	}
}

// Preview reports what an agent on this machine would do for spec, and rejects what an agent would reject. It needs no
// running agent, uses the state recorded in opts.Dir, and changes nothing.
func Preview(ctx context.Context, opts Options, spec *agentapi.Spec) (agentapi.SpecResult, error) {
	a := newAgent(opts)
	if err := a.load(); err != nil {
		return agentapi.SpecResult{}, err
	}
	spec = withDefaults(spec)
	if err := spec.Validate(); err != nil {
		return agentapi.SpecResult{}, err
	}
	if err := checkSteps(spec, nil); err != nil {
		return agentapi.SpecResult{}, err
	}
	return a.acceptLocked(ctx, spec, nil, true)
}
