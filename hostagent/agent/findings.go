// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// reportInterval lets a few reports fail before the engine forgets the findings.
const reportInterval = api.HostFindingsTTL / 4

// keepReporting hands the agent's findings to the engine until ctx is done. Only engines are scraped, so they fire no alert otherwise.
func (a *Agent) keepReporting(ctx context.Context) {
	var previous []agentapi.Problem
	for {
		var changed <-chan struct{}
		if len(previous) > 0 { // a convergence may have resolved them
			changed = a.reconciled
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(reportInterval):
		}
		select {
		case <-a.reconciled: // this round covers it
		default:
		}
		st, _ := a.observeHost(ctx)
		if st.Engine.State == agentapi.EngineRunning {
			a.report(ctx, st.Engine, reportable(st.Problems, previous))
		}
		previous = slices.DeleteFunc(st.Problems, isAdvice)
	}
}

// undelivered is why the engine with a process ID has not accepted the last findings. It is zero if nothing was lost.
type undelivered struct {
	pid     int
	problem agentapi.Problem
}

// report hands findings to a running engine, and records whether any were lost.
func (a *Agent) report(ctx context.Context, engine agentapi.Engine, found []api.Problem) {
	var now undelivered
	err := status.Report(ctx, engine.HTTPAddress, a.knownToken(ctx).StatusKey(), found, engineQueryTimeout)
	if err != nil && len(found) > 0 {
		now = undelivered{engine.PID, agentapi.Problem{Kind: string(health.Other), At: time.Now(), Beside: true,
			What: "the engine does not accept the findings of its host agent, so they fire no alert", Why: err.Error(),
			Next: "Check that the engine runs the agent's release, and that it reads its configuration from " + a.engineDir() + "."}}
	}
	a.mu.Lock()
	before := a.mu.undelivered
	if now.pid != 0 && now.pid == before.pid {
		now.problem.At = before.problem.At
	}
	a.mu.undelivered = now
	a.mu.Unlock()
	if now.pid != 0 && now.pid != before.pid {
		a.log.Warn(now.problem.What, "error", err)
	}
}

// deliveryProblems returns a problem if the engine has not accepted the last findings. It is not itself a finding to hand over,
// because it would then outlast them.
func (a *Agent) deliveryProblems(engine agentapi.Engine) []agentapi.Problem {
	a.mu.Lock()
	defer a.mu.Unlock()
	if engine.PID == 0 || engine.PID != a.mu.undelivered.pid {
		return nil
	}
	return []agentapi.Problem{a.mu.undelivered.problem}
}

// isAdvice reports whether a problem is only a recommendation, which is no reason for an alert.
func isAdvice(p agentapi.Problem) bool { return p.Beside && !p.Failed && p.Kind == "" }

// reportable returns the problems that the engine should report. One that the agent may resolve by itself must also be among the
// previous ones.
func reportable(current, previous []agentapi.Problem) []api.Problem {
	found := []api.Problem{}
	for _, p := range current {
		transient := p.Passing || p.Failed || !p.Beside
		lasts := slices.ContainsFunc(previous, func(q agentapi.Problem) bool { return q.What == p.What })
		if isAdvice(p) || transient && !lasts {
			continue
		}
		if p.Sensitive {
			p.Why = "the host agent's log has the cause"
		}
		found = append(found, api.Problem{Kind: p.Kind, What: p.What, Why: p.Why, Next: strings.TrimSuffix(p.Next, ".")})
	}
	return found
}
