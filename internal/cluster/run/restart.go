// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// engines controls the engines of a running cluster.
type engines interface {
	// Observe returns every node. An unreachable node counts as not running.
	Observe(ctx context.Context) ([]plan.Node, error)
	// Restart restarts one engine. It may return before the engine serves.
	Restart(ctx context.Context, node string) error
	// Convert restarts one engine, which converts its logs before it serves.
	Convert(ctx context.Context, node string) error
	// Hung reports whether a node's engine has opened its port and does not respond.
	Hung(ctx context.Context, node string) bool
	// Verification returns the interval between verifications of a node's log, or 0 if verification is disabled.
	Verification(node string) time.Duration
}

// restart restarts the engines whose configuration requires it: servers one at a time, and then client nodes in batches.
func (w *Apply) restart(ctx context.Context) error {
	return step.Run(ctx, restarts(w, w.Plan, func(s *step.Step, node string) {
		s.Precondition = w.unlessSkipped(plan.MayStop, node)
		w.drainFirst(s, w.Platform, node)
		w.soakFirst(s, node, func(n plan.Node) bool { return len(n.Restart) > 0 || n.Convert != "" })
	}), w.steps())
}

// restarts returns a function that yields the next approved restart that is still needed. That function fails if only
// unapproved restarts remain. The adjust functions may modify each step of a single node.
func restarts(all engines, approved plan.Operations, adjust ...func(s *step.Step, node string)) func(context.Context) (*step.Step, error) {
	clientsDone := 0
	return func(ctx context.Context) (*step.Step, error) {
		nodes, err := all.Observe(ctx)
		if err != nil {
			return nil, err
		}
		todo := plan.Restarts(nodes)
		if len(todo) == 0 {
			return nil, nil
		}
		first := todo[0]
		if todo = slices.DeleteFunc(todo, func(r plan.Restart) bool { return !approved.Allows(r.Operation()) }); len(todo) == 0 {
			return nil, plan.Stale(first.Operation())
		}
		if todo[0].Client { // so are the others
			batch := todo[:min(len(todo), plan.ClientBatch(clientsDone))]
			clientsDone += len(batch)
			if len(batch) > 1 {
				return restartClients(all, batch), nil
			}
		}
		node := todo[0].Node
		s := &step.Step{
			Text:         todo[0].String(),
			Precondition: gate(all, plan.MayStop, node),
			Do:           func(ctx context.Context) error { return all.Restart(ctx, node) },
			Done:         gate(all, plan.IsBack, node),
			Busy:         gate(all, plan.Reads, node), BusyFor: todo[0].ReadTime,
		}
		if todo[0].Convert != "" {
			s.Do = func(ctx context.Context) error { return all.Convert(ctx, node) }
			s.Done, s.ExtraTimeout = gate(all, plan.IsConverted, node), 2*all.Verification(node)
			s.Working = converting(all, node)
		}
		for _, amend := range adjust {
			amend(s, node)
		}
		return s, nil
	}
}

// restartClients returns the step that restarts client nodes together. The cluster can do without them at any time.
func restartClients(all engines, batch []plan.Restart) *step.Step {
	var ops plan.Operations
	for _, r := range batch {
		ops = append(ops, r.Operation())
	}
	areBack := func(nodes []plan.Node, _ string) (why string) {
		for _, r := range batch {
			why = cmp.Or(why, plan.IsBack(nodes, r.Node))
		}
		return why
	}
	return &step.Step{
		Text: strings.Join(ops.Lines(), "\n"),
		Do:   func(ctx context.Context) error { return each(ctx, ops.Nodes(), all.Restart) },
		Done: gate(all, areBack, ""),
	}
}

// converting describes an engine that may still be converting its log. That needs no timeout, because the engine stops a
// conversion that makes no progress. An engine that hangs afterwards is also reported as starting, and is excluded.
func converting(all engines, node string) step.HealthGate {
	return func(ctx context.Context) (string, error) {
		why, err := gate(all, plan.Starts, node)(ctx)
		if why == "" || all.Hung(ctx, node) {
			return "", err
		}
		return why, err
	}
}

// gate returns a gate that observes the cluster and evaluates the pure function decide for a node.
func gate(all engines, decide func(nodes []plan.Node, name string) string, node string) step.HealthGate {
	return func(ctx context.Context) (string, error) {
		nodes, err := all.Observe(ctx)
		if err != nil {
			return "", err
		}
		return decide(nodes, node), nil
	}
}

// failback reports the logs that are about to return to their data disks.
func failback(look func(context.Context) ([]plan.Node, error)) step.HealthGate {
	return func(ctx context.Context) (string, error) {
		nodes, err := look(ctx)
		return plan.Failback(nodes), err
	}
}

// steps returns the step options for this cluster. On remote machines, the health checks before and after a step wait
// twice as long as a machine may be unresponsive.
func (w *Apply) steps() step.Options {
	o := step.Options{Progress: func(text string) { w.Step("%s", text) }, PollInterval: w.pollInterval()}
	o.Recovering, o.RecoveryTime = failback(w.Observe), plan.FailbackTime
	if w.Want.Location.Remote() {
		o.GateTimeout = 2 * gracePeriodSSH
	}
	return o
}

// Observe implements engines. It includes the skipped and leaving members, because they count for the quorum.
func (w *Apply) Observe(ctx context.Context) ([]plan.Node, error) {
	d := w.withVotes()
	return plan.Nodes(d, observe.Agents(ctx, w.cluster(), w.joined(d.Names()))), nil
}

// observeServers queries the servers among the nodes of Observe, and returns them with their roles.
func (w *Apply) observeServers(ctx context.Context, query func(context.Context, platform.Platform, []string) observe.Nodes) (spec.Cluster, observe.Nodes) {
	d := w.withVotes()
	return d, query(ctx, w.cluster(), w.joined(d.Servers()))
}

// withVotes is withLeaving with the votes of the servers whose demotion may be pending.
func (w *Apply) withVotes() spec.Cluster {
	d := w.withLeaving()
	for name, n := range d.Nodes {
		n.Voter = n.Voter || w.members.listed[name].Voter
		d.Nodes[name] = n
	}
	return d
}

// joined removes the nodes that have yet to join from names.
func (w *Apply) joined(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(w.members.joining, name) })
}

// Restart implements engines.
func (w *Apply) Restart(ctx context.Context, node string) error {
	if err := w.beginRestart(ctx, node); err != nil {
		return err
	}
	_, err := w.Platform.Node(node).Agent().Restart(ctx)
	return err
}

// Convert implements engines.
func (w *Apply) Convert(ctx context.Context, node string) error {
	if err := w.beginRestart(ctx, node); err != nil {
		return err
	}
	_, err := w.Platform.Node(node).Agent().ConvertLog(ctx)
	return err
}

// beginRestart applies the controls of a rollout to the restart of an engine.
func (w *Apply) beginRestart(ctx context.Context, node string) error {
	if err := w.checkRestart(plan.Operation{Kind: plan.KindRestart, Node: node, Text: "restart engine", Effect: plan.EffectRestart}); err != nil {
		return err
	}
	return w.beginSoak(ctx, node)
}

// Hung implements engines.
func (w *Apply) Hung(ctx context.Context, node string) bool {
	return len(observe.Unresponsive(ctx, w.Platform, []string{node})) > 0
}

// Verification implements engines.
func (w *Apply) Verification(node string) time.Duration {
	v := w.Want.Nodes[node].LogStore.Verification
	if !v.Enabled {
		return 0
	}
	return v.Every()
}
