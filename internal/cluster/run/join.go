// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// join makes every configured server a full member, before any server leaves. Those that are new or down get their specs. Those
// that serve learn only of the new servers and votes: the rest of their specs may have to wait until a dead server has left.
func (w *Apply) join(ctx context.Context) error {
	if !w.expectsQuorum(nil) {
		return &problem.Cause{What: "no server can join or leave", Why: "neither a leader nor a majority of the voters responds",
			Next: "Check that SSH and the host agents respond, and bring a majority of the voters back. " +
				"If they are permanently lost, see `holdfast operator recover`."}
	}
	d := w.withLeaving()
	observed := observe.Settled(ctx, w.cluster(), d.Servers())
	staying := slices.DeleteFunc(w.active(), func(name string) bool { return d.Nodes[name].Client })
	var serving, down []string
	for _, n := range plan.Nodes(d, observed) {
		switch {
		case !n.Down():
			serving = append(serving, n.Name)
		case slices.Contains(staying, n.Name):
			down = append(down, n.Name)
		}
	}
	var wanted []agentapi.Server
	for _, s := range w.nodeSpecs(staying) {
		wanted = s.Servers // the same in every spec
	}
	wanted = slices.DeleteFunc(wanted, func(s agentapi.Server) bool { return !slices.Contains(staying, s.Name) })
	announce := func(ctx context.Context, name string) error {
		return w.editServers(ctx, name, func(have []agentapi.Server) []agentapi.Server { return widen(have, wanted) })
	}
	started, err := w.startLeavers(ctx, observed)
	if err != nil {
		return err
	}
	if err := each(ctx, append(serving, started...), announce); err != nil {
		return err
	}
	r, err := w.newRollout(ctx, down)
	if err != nil {
		return err
	}
	if err := w.revive(ctx, r); err != nil {
		return err
	}
	if err := w.waitFor(ctx, staying); err != nil {
		return err
	}
	w.members.joining = slices.DeleteFunc(w.members.joining, func(name string) bool { return slices.Contains(staying, name) })
	// Client nodes contact only the servers that they list, all of which may be leaving.
	clients := slices.DeleteFunc(w.active(), func(name string) bool { return !d.Nodes[name].Client })
	return each(ctx, clients, announce)
}

// startLeavers starts the stopped engines of leaving voters if the other members run and have no leader without them. A member that
// is stopped may have been recovered by an operator, and then its former peers must stay down.
func (w *Apply) startLeavers(ctx context.Context, observed observe.Nodes) (started []string, err error) {
	waiting := slices.ContainsFunc(w.Want.Servers(), func(name string) bool {
		return observed[name].Status.Spec != nil && !observed[name].EngineRunning()
	})
	if waiting || observed.Leader() != "" {
		return nil, nil
	}
	for _, name := range w.leaving() {
		if !w.members.listed[name].Voter || observed[name].Status.Engine.State != agentapi.EngineStopped {
			continue
		}
		if observed[name].Status.Agent.Support().TooOld() { // no apply upgrades a node that leaves
			return nil, &problem.Cause{What: "node " + name + " cannot leave yet", Why: "the quorum needs its engine, which is too old to run beside the others",
				Next: "Add it to nodes again and apply, and remove it with the next apply."}
		}
		w.Step("%s (the quorum needs it until it has left)", plan.StartsEngine(name))
		if _, err := w.cluster().Node(name).Agent().Start(ctx); err != nil {
			return nil, fmt.Errorf("node %s: start engine: %w", name, err)
		}
		started = append(started, name)
	}
	return started, nil
}

// addsServers reports whether a configured server has yet to join.
func (w *Apply) addsServers() bool {
	return slices.ContainsFunc(w.Want.Servers(), func(name string) bool { return slices.Contains(w.members.joining, name) })
}

// needsNewVoters reports whether the servers that keep their votes cannot spare one, and others are about to get a vote. A
// rollout would otherwise deliver the demotions and promotions one server at a time, in any order.
func (w *Apply) needsNewVoters() bool {
	kept := 0
	for name, n := range w.Want.Nodes {
		if n.Voter && w.members.listed[name].Voter && !slices.Contains(w.members.joining, name) {
			kept++
		}
	}
	return w.members.hadLeader && kept < w.Want.Voters() && !plan.KeepsQuorum(kept, 1)
}

// widen adds the wanted servers and votes that a list lacks.
func widen(have, wanted []agentapi.Server) []agentapi.Server {
	for _, s := range wanted {
		i := slices.IndexFunc(have, func(other agentapi.Server) bool { return other.Name == s.Name })
		if i < 0 {
			have = append(have, s)
		} else if s.Voter {
			have[i].Voter = true
		}
	}
	slices.SortFunc(have, func(a, b agentapi.Server) int { return strings.Compare(a.Name, b.Name) })
	return have
}

// editServers changes the list of servers in a node's current spec, which the engine reloads. It runs no provisioning step: it
// sends no secrets, and omits the steps that are due, which the node's next spec brings back.
func (w *Apply) editServers(ctx context.Context, name string, edit func([]agentapi.Server) []agentapi.Server) error {
	agent := w.cluster().Node(name).Agent()
	st, err := w.status(ctx, agent)
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	s := st.Spec
	if s == nil {
		return nil
	}
	servers := edit(slices.Clone(s.Servers))
	if slices.Equal(servers, s.Servers) {
		return nil
	}
	s.Servers = servers
	// These permissions were meant for an earlier apply.
	s.New = false
	s.ReplaceLost = false
	due, err := w.dueSteps(ctx, s, nil)
	if err != nil {
		return err
	}
	s.Provision = slices.DeleteFunc(s.Provision, func(step agentapi.Step) bool { return slices.Contains(due, step.Name) })
	err = w.retryUnreachable(ctx, func() error {
		_, err := agent.PutSpec(ctx, s, nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("node %s: update its list of servers: %w", name, err)
	}
	return w.awaitIdle(ctx, name)
}
