// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// soakTime is how long a node must stay healthy after its provisioning steps. A server that they have cut off still reports
// its leader until its election timeout.
const soakTime = 5 * time.Second

// rollout sends specs. An agent runs its provisioning steps when it receives one, so such a spec passes the gate.
type rollout struct {
	apply *Apply
	send  func(context.Context, string) error
	// harmless are the nodes that are new or have no step to run. due are the others, until they have run their steps.
	harmless, due []string
	// outage is set if the cluster had no leader before any server got these steps. They may be its repair.
	outage      bool
	clientsDone int
}

// newRollout finds out on which of the named nodes the spec would run steps, and checks that the plan shows them.
func (w *Apply) newRollout(ctx context.Context, names []string) (*rollout, error) {
	r := &rollout{apply: w, send: w.specSender(ctx, w.made), harmless: names}
	if len(w.Want.Provision) == 0 || w.First || w.unopened != nil {
		return r, nil
	}
	nodes := observe.Settled(ctx, w.cluster(), w.withLeaving().Names())
	specs := w.nodeSpecs(names)
	runs := make([]bool, len(names))
	err := each(ctx, names, func(ctx context.Context, name string) error {
		if specs[name] == nil || (nodes[name].Reachable() && nodes[name].Status.Spec == nil) {
			return nil
		}
		due, err := w.dueSteps(ctx, specs[name], w.Secrets)
		runs[slices.Index(names, name)] = len(due) > 0
		return err
	})
	if err != nil {
		return nil, err
	}
	r.harmless = nil
	r.outage = nodes.Leader() == "" && len(w.inactive()) == 0
	// A dry run lists no steps if the agent cannot inspect their files in time, so the plan counts too.
	planned := w.Plan.Of(plan.KindProvision).Where(func(o plan.Operation) bool { return !o.Conditional }).Nodes()
	for i, name := range names {
		if !runs[i] && !nodes[name].Client() && !changesSteps(nodes[name].Status.Spec, specs[name]) {
			r.outage = false // these steps may be its cause
		}
		switch op := plan.Provisions(name); {
		case !runs[i] && (!slices.Contains(planned, name) || nodes[name].Status.Spec == nil):
			r.harmless = append(r.harmless, name)
		case !w.Plan.Allows(op) && nodes[name].EngineRunning():
			return nil, plan.Stale(op)
		default:
			r.due = append(r.due, name)
		}
	}
	return r, nil
}

func changesSteps(from, to *agentapi.Spec) bool {
	return slices.ContainsFunc(agentapi.Diff(from, to), func(c agentapi.Change) bool {
		return strings.HasPrefix(c.Attribute, agentapi.PartProvision)
	})
}

// dueSteps returns the names of the steps that a node would run if it received s.
func (w *Apply) dueSteps(ctx context.Context, s *agentapi.Spec, secrets agentapi.Secrets) ([]string, error) {
	would, err := w.dryRun(ctx, s, secrets)
	return stepsOf(would), err
}

func (w *Apply) dryRun(ctx context.Context, s *agentapi.Spec, secrets agentapi.Secrets) (would agentapi.SpecResult, err error) {
	err = w.retryUnreachable(ctx, func() (err error) {
		would, err = w.cluster().Node(s.Node).Agent().DryRun(ctx, s, secrets)
		return err
	})
	if err != nil {
		return would, fmt.Errorf("node %s: %w", s.Node, err)
	}
	return would, nil
}

func stepsOf(would agentapi.SpecResult) (names []string) {
	for _, o := range would.Operations {
		if plan.RunsStep(o.String()) {
			names = append(names, strings.TrimPrefix(o.Field, agentapi.PartProvision+"."))
		}
	}
	return names
}

// start sends the harmless specs concurrently, and the local files of all other nodes, so that no transfer separates a health
// check from the steps that it admits. It then runs the steps of the servers that serve nothing, one at a time and
// without a health check, because the quorum may need several of them.
func (r *rollout) start(ctx context.Context) error {
	if err := each(ctx, r.harmless, r.send); err != nil {
		return err
	}
	specs := r.apply.nodeSpecs(r.due)
	if err := each(ctx, r.due, func(ctx context.Context, name string) error { return r.apply.upload(ctx, specs[name]) }); err != nil {
		return err
	}
	if len(r.due) > 0 { // a step that fails on a new node must not reach a serving one
		if err := each(ctx, r.harmless, r.apply.awaitSteps); err != nil {
			return err
		}
	}
	return step.Run(ctx, func(ctx context.Context) (*step.Step, error) {
		if len(r.due) == 0 {
			return nil, nil
		}
		d := r.apply.withLeaving()
		observed := observe.Settled(ctx, r.apply.cluster(), d.Servers())
		r.outage = r.outage && observed.Leader() == ""
		idle := slices.DeleteFunc(plan.Nodes(d, observed), func(n plan.Node) bool {
			serving := !n.Down() && !r.outage && !plan.Stranded(observed[n.Name])
			return serving || !observed[n.Name].Reachable()
		})
		return r.step(plan.NextToProvision(idle, r.due, 0)), nil
	}, r.apply.steps())
}

// run runs the steps of the remaining nodes, with a health check before and after each server or batch of client nodes.
func (r *rollout) run(ctx context.Context) error {
	w := r.apply
	return step.Run(ctx, func(ctx context.Context) (*step.Step, error) {
		if len(r.due) == 0 {
			return nil, nil
		}
		nodes := plan.Nodes(w.Want, observe.Agents(ctx, w.cluster(), w.active()))
		batch := plan.NextToProvision(nodes, r.due, r.clientsDone)
		if w.Want.Nodes[batch[0]].Client {
			r.clientsDone += len(batch)
		}
		w.members.joining = slices.DeleteFunc(w.members.joining, func(name string) bool { return slices.Contains(batch, name) })
		s := r.step(batch)
		s.Precondition = w.unlessSkipped(plan.MayProvision, batch[0])
		s.Done = w.staysHealthy(batch)
		s.Busy = gate(w, plan.Reads, batch[0]) // a step may restart the engine
		s.BusyFor = nodes[slices.IndexFunc(nodes, func(n plan.Node) bool { return n.Name == batch[0] })].ReadTime
		return w.soakFirst(s, batch[0], func(n plan.Node) bool { return slices.Contains(r.due, n.Name) }), nil
	}, w.steps())
}

// step returns the step that provisions the named nodes, or nil if there are none.
func (r *rollout) step(batch []string) *step.Step {
	if len(batch) == 0 {
		return nil
	}
	return &step.Step{Text: strings.Join(provisionLines(batch), "\n"), Do: func(ctx context.Context) error {
		r.due = slices.DeleteFunc(r.due, func(name string) bool { return slices.Contains(batch, name) })
		return each(ctx, batch, r.provision)
	}}
}

func provisionLines(names []string) (lines []string) {
	for _, name := range names {
		lines = append(lines, plan.Provisions(name).String())
	}
	return lines
}

// provision sends a node its spec, and waits until its steps have succeeded.
func (r *rollout) provision(ctx context.Context, name string) error {
	if err := r.apply.beginSoak(ctx, name); err != nil {
		return err
	}
	if err := r.send(ctx, name); err != nil {
		return err
	}
	return r.apply.awaitSteps(ctx, name)
}

// awaitSteps waits for a node that has received its spec, and fails if a step is still due or is recorded as unfinished.
func (w *Apply) awaitSteps(ctx context.Context, name string) error {
	if err := w.awaitIdle(ctx, name); err != nil {
		return err
	}
	s, _ := w.nodeSpec(name, w.made) // it has just been sent
	due, err := w.dueSteps(ctx, s, w.Secrets)
	if err != nil {
		return err
	}
	st, err := w.status(ctx, w.cluster().Node(name).Agent())
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	due = append(due, plan.UnfinishedSteps(st)...)
	if len(due) == 0 {
		return nil
	}
	errs := []error{fmt.Errorf("step %s has not succeeded on node %s, so the rollout stops", due[0], name)}
	for _, p := range st.Problems {
		errs = append(errs, problemError(name, p))
	}
	return errors.Join(errs...)
}

// staysHealthy returns a gate that opens once the named nodes have served for soakTime without interruption.
func (w *Apply) staysHealthy(names []string) step.HealthGate {
	var since time.Time
	return gate(w, func(nodes []plan.Node, _ string) string {
		for _, name := range names {
			if why := plan.Serves(nodes, name); why != "" {
				since = time.Time{}
				return why
			}
		}
		if since.IsZero() {
			since = time.Now()
		}
		if time.Since(since) < soakTime {
			return fmt.Sprintf("it has not been healthy for %v", soakTime)
		}
		return ""
	}, "")
}
