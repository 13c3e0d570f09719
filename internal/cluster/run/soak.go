// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// With rollout.min_healthy_time, a server is soaking from just before an apply starts or restarts it until an apply has watched it stay healthy
// for that time. Its agent records that, so the wait outlasts an apply that fails or is killed, and then starts from the beginning.
//
// Every step that restarts, provisions or removes a server first waits for the soaking ones, and so does the end of the rollout. A soaking server that has
// such a step ahead of it is not waited for, and goes first. That is how a revert passes a server that can never become healthy.

// soaking has the servers that this apply knows to be soaking. It is safe for concurrent use.
type soaking struct {
	mu    sync.Mutex
	nodes map[string]bool
}

func (s *soaking) set(name string, pending bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nodes == nil {
		s.nodes = map[string]bool{}
	}
	if pending {
		s.nodes[name] = true
	} else {
		delete(s.nodes, name)
	}
}

func (s *soaking) names() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.nodes))
}

// isNew reports whether the cluster has never served clients, so that the controls of a rollout have nothing to protect.
func (w *Apply) isNew() bool { return w.First || w.rebuilds || w.unopened != nil }

// soaks reports whether a node must stay healthy after its restart.
func (w *Apply) soaks(name string) bool {
	return w.Want.MinHealthyTime > 0 && !w.Want.Nodes[name].Client && !w.isNew()
}

// checkRestart refuses an operation that rollout.allow_restarts forbids, and that the plan could not foresee.
func (w *Apply) checkRestart(op plan.Operation) error {
	if p := plan.CheckRestarts(w.Want, plan.Operations{op}); p != nil && !w.isNew() {
		return p
	}
	return nil
}

// beginSoak marks a server as soaking. It must precede the restart, in case the apply is killed.
func (w *Apply) beginSoak(ctx context.Context, name string) error {
	if !w.soaks(name) {
		return nil
	}
	if deadline, limited := ctx.Deadline(); limited && time.Until(deadline) < w.Want.MinHealthyTime {
		return &problem.Error{Field: "timeouts", What: "The apply has too little time left",
			Why:  fmt.Sprintf("node %s must stay healthy for %v, but the apply times out in %v", name, w.Want.MinHealthyTime, time.Until(deadline).Round(time.Second)),
			Next: "Increase timeouts.update, or omit it: the default includes the waits."}
	}
	return w.recordSoak(ctx, name, true)
}

// soakAfterStart marks a server whose engine is about to be started, because it is new or may have a new configuration.
func (w *Apply) soakAfterStart(ctx context.Context, name string) error {
	if !w.soaks(name) {
		return nil
	}
	st, err := w.status(ctx, w.cluster().Node(name).Agent())
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	if plan.EngineHasProcess(st.Engine.State) {
		return nil
	}
	return w.recordSoak(ctx, name, true)
}

// recordSoak records whether a server is soaking, in this apply and in its agent.
func (w *Apply) recordSoak(ctx context.Context, name string, pending bool) error {
	agent := w.cluster().Node(name).Agent()
	st, err := w.status(ctx, agent)
	supported := st.Agent.Release > build.Previous // a rollback to 0.6.0 must not fail here
	if err == nil && supported && st.Soaking != pending {
		err = w.retryUnreachable(ctx, func() error { return agent.SetSoak(ctx, agentapi.Soak{Pending: pending}) })
	}
	if err != nil {
		return fmt.Errorf("node %s: record its wait for rollout.min_healthy_time: %w", name, err)
	}
	w.soaking.set(name, pending)
	return nil
}

// soakFirst extends a step of a server, so that it first waits for the soaking servers. ahead reports whether a server has such a
// step ahead of it. The wait precedes a drain, which would expire meanwhile.
func (w *Apply) soakFirst(s *step.Step, name string, ahead func(plan.Node) bool) *step.Step {
	if !w.soaks(name) {
		return s
	}
	prepare := s.Prepare
	s.Prepare = func(ctx context.Context) error {
		if err := w.awaitSoak(ctx, ahead); err != nil || prepare == nil {
			return err
		}
		return prepare(ctx)
	}
	return s
}

// finishSoak waits for the last servers of a rollout, before anything that cannot be undone.
func (w *Apply) finishSoak(ctx context.Context) error {
	if w.isNew() {
		return nil
	}
	return w.awaitSoak(ctx, func(plan.Node) bool { return false })
}

// awaitSoak watches the soaking servers, except those for which ahead is true, and then clears their records. Without
// rollout.min_healthy_time, it only clears them.
func (w *Apply) awaitSoak(ctx context.Context, ahead func(plan.Node) bool) error {
	var names []string
	for _, n := range plan.Nodes(w.observeServers(ctx, observe.Agents)) {
		if !slices.Contains(w.active(), n.Name) || ahead(n) {
			continue
		}
		if n.Unreachable() && w.soaks(n.Name) { // one failed request must not skip the wait
			st, err := w.status(ctx, w.cluster().Node(n.Name).Agent())
			if err != nil {
				return fmt.Errorf("node %s: %w", n.Name, err)
			}
			n.Soaking = st.Soaking
		}
		if n.Soaking || slices.Contains(w.soaking.names(), n.Name) {
			names = append(names, n.Name)
		}
	}
	if len(names) > 0 && w.Want.MinHealthyTime > 0 {
		if err := each(ctx, names, w.beginSoak); err != nil { // a machine that was down or replaced has no record yet
			return err
		}
		check := watch{
			observe:  func(ctx context.Context) []plan.Node { return plan.Nodes(w.observeServers(ctx, observe.Settled)) },
			duration: w.Want.MinHealthyTime,
			silence:  w.gracePeriod(problem.ErrAgentUnreachable),
			steps:    w.steps(),
		}
		if err := check.run(ctx, names); err != nil {
			return err
		}
	}
	return each(ctx, names, func(ctx context.Context, name string) error { return w.recordSoak(ctx, name, false) })
}

// revertBroken restarts the soaking servers that serve nothing, as far as the plan has that step.
func (w *Apply) revertBroken(ctx context.Context) error {
	if w.Want.MinHealthyTime == 0 || w.isNew() || len(w.Plan.In(plan.StageRestart)) == 0 {
		return nil
	}
	for _, r := range plan.Reverts(w.observeServers(ctx, observe.Settled)) {
		if !w.Plan.Allows(r.Operation()) {
			continue
		}
		restart := w.Restart
		if r.Convert != "" {
			restart = w.Convert
		}
		w.Step("%s", r)
		if err := restart(ctx, r.Node); err != nil {
			return fmt.Errorf("%s: %w", r, err)
		}
	}
	return nil
}

// withRevertAdvice adds the way back to the error of an apply that leaves servers soaking.
func (w *Apply) withRevertAdvice(err error) error {
	names := w.soaking.names()
	if err == nil || len(names) == 0 || errors.Is(err, context.Canceled) {
		return err
	}
	p := problem.From("The rollout has stopped", err, "")
	p.Next = strings.TrimSpace(p.Next + " " + w.Plan.RevertAdvice(names))
	return &p
}
