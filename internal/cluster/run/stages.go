// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// executors run the stages of a plan. Each one observes the cluster first and skips what is done already. It may do
// unlisted work that leaves servers running, but anything else requires an operation in Apply.Plan.
var executors = [plan.Stages]func(*Apply, context.Context) error{
	plan.StageMachines:     (*Apply).provide,
	plan.StageCertificates: (*Apply).certify, // no engine gets a certificate before its CA is on every node
	plan.StageLeave:        (*Apply).leave,
	plan.StageRepair:       func(w *Apply, ctx context.Context) error { return w.repair(ctx, w.made) },
	plan.StageSpecs:        (*Apply).specs,
	plan.StageReady:        (*Apply).ready,
	plan.StageRestart:      (*Apply).restart,
	plan.StageReboot:       (*Apply).reboot,
	plan.StageSoak:         (*Apply).finishSoak,
	plan.StageLevel:        (*Apply).raiseLevel,
	plan.StageRestore:      (*Apply).restore,       // requires the raised level
	plan.StageSettings:     (*Apply).applySettings, // opens a new cluster to clients
	plan.StageNarrow:       (*Apply).narrow,
}

// converge executes the plan.
func (w *Apply) converge(ctx context.Context) error {
	for _, execute := range executors {
		if err := execute(w, ctx); err != nil {
			return err
		}
	}
	if err := w.checkHostWork(ctx); err != nil {
		return err
	}
	w.warnOfOpenBootstrap(ctx)
	outcome := plan.Outcome(w.Want, w.withoutPlatformDone(ctx), w.Skipped())
	w.Notices = append(w.Notices, outcome.Warnings...)
	if len(outcome.Errors) > 0 {
		return &outcome.Errors[0]
	}
	return nil
}

// provide creates or repairs machines, disks and agents, and waits until the agents are idle.
func (w *Apply) provide(ctx context.Context) (err error) {
	w.Step("prepare machines, disks and agents: %s", plural.Count(len(w.Want.Nodes), "node"))
	for _, o := range w.Plan.Of(plan.KindCreate) {
		if !w.Adopted {
			w.Step("%s", o)
		}
	}
	if w.made, err = w.machines(ctx); err != nil {
		return err
	}
	if err := w.awaitAllIdle(ctx); err != nil { // an agent may be working on certificates
		return err
	}
	if err := w.checkEngines(ctx); err != nil {
		return err
	}
	if w.Adopted {
		if err := w.recheckAdoption(ctx); err != nil { // all agents respond now
			return err
		}
	}
	if err := w.keepClosed(ctx); err != nil {
		return err
	}
	w.awaitDisks(ctx)
	return w.recoverCA(ctx, w.made)
}

// ready waits for a leader, and then does the work that needs running engines.
func (w *Apply) ready(ctx context.Context) error {
	if err := w.revertBroken(ctx); err != nil {
		return err
	}
	if err := w.waitReady(ctx); err != nil {
		return err
	}
	if err := w.checkEngines(ctx); err != nil { // all engines report their versions now
		return err
	}
	w.members.joining = nil
	if err := w.clean(ctx); err != nil {
		return err
	}
	return w.certify(ctx)
}

// specs sends every node its spec. The nodes on which that runs provisioning steps come last, when the others serve.
func (w *Apply) specs(ctx context.Context) error {
	for _, o := range w.Plan.Of(plan.KindUpgradeData) {
		w.Step("%s", o)
	}
	r, err := w.newRollout(ctx, w.active())
	if err != nil {
		return err
	}
	if err := w.revive(ctx, r); err != nil {
		return err
	}
	if len(r.due) > 0 && w.needsNewVoters() {
		if err := w.join(ctx); err != nil {
			return err
		}
	}
	return r.run(ctx)
}

// revive does the part of a rollout that cannot wait for a healthy cluster. It sends the specs that run no steps on a serving
// node, and restarts the engines that are hung or stranded, as far as the plan allows it.
func (w *Apply) revive(ctx context.Context, r *rollout) error {
	hung := observe.Unresponsive(ctx, w.cluster(), w.Plan.Of(plan.KindRestartHung, plan.KindStartAgent).Nodes())
	if err := r.start(ctx); err != nil {
		return err
	}
	for _, name := range hung {
		w.Step("%s", plan.RestartsHung(name))
		if err := w.Restart(ctx, name); err != nil {
			return fmt.Errorf("node %s: restart the engine: %w", name, err)
		}
	}
	return w.restartStranded(ctx)
}
