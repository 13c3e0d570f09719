// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
)

// Provisioning steps run once each time the spec is received, and stop at the first failure. The failed step and those
// after it wait for the next PUT, and the problem remains in the status. Only a step's author knows whether repeating
// it is safe, so the agent makes only the retries that the step specifies. A run that an agent restart interrupted is
// resumed, which package provision requires steps to tolerate.
//
// Once a node has converged, failing steps no longer prevent its engine from starting: a replica that stays down after
// a reboot would be the worse problem. On a new node, the engine does not start until all steps have completed.

// provisioning is the state of the current spec's steps.
type provisioning struct {
	// secrets were received with the spec, and are kept only in memory.
	secrets agentapi.Secrets
	// asked is set if this agent process received the spec. ended is set if no more steps will run until the spec is
	// sent again, and problem is the failure that stopped them.
	asked, ended bool
	problem      *agentapi.Problem
	status       []agentapi.StepStatus // the recorded state
}

func (a *Agent) provisionHost(node string) *provision.Host {
	return provision.NewHost(filepath.Join(a.opts.Dir, nodedir.ProvisionDir), node)
}

// Upload implements agentapi.Uploader. It does not take the turn, because a transfer is slow and changes nothing but an inbox.
func (a *Agent) Upload(ctx context.Context, step, destination string, stream io.Reader) ([]int, error) {
	return a.provisionHost("").Receive(ctx, step, destination, stream)
}

// provisionLocked runs the provisioning steps that are due. It returns the problems that block the convergence, and
// records the others in c.
func (a *Agent) provisionLocked(ctx context.Context, c *convergence, spec *agentapi.Spec) []agentapi.Problem {
	a.mu.Lock()
	at, placed := a.mu.steps, len(a.mu.stores.Stores) > 0
	a.mu.Unlock()
	if len(spec.Provision) == 0 && len(at.status) == 0 {
		return nil
	}
	again := false
	if !at.ended {
		at.problem, again = a.runSteps(ctx, c, spec, at)
		if at.problem != nil {
			at.problem.Sensitive = true
		}
		a.mu.Lock()
		a.mu.steps.ended, a.mu.steps.problem = !again, at.problem
		a.mu.Unlock()
	}
	switch {
	case at.problem == nil:
		return nil
	case !placed || ctx.Err() != nil:
		return []agentapi.Problem{*at.problem}
	}
	c.nonBlocking, c.again = append(c.nonBlocking, *at.problem), c.again || again
	return nil
}

// runSteps runs the steps once. again reports that they should be retried automatically, because the run was
// interrupted or failed before any step started.
func (a *Agent) runSteps(ctx context.Context, c *convergence, spec *agentapi.Spec, at provisioning) (p *agentapi.Problem, again bool) {
	steps, err := provision.FromSpec(spec.Provision, at.secrets)
	if err != nil {
		return new(problemOf("the provisioning steps cannot be run", err, "Send the spec again.")), false
	}
	host, begun := a.provisionHost(spec.Node), false
	run := host.Resume
	if at.asked {
		run = host.Run
	}
	_, err = run(ctx, steps, func(e provision.Event) {
		begun = true
		switch e.Kind {
		case provision.EventStart:
			c.doing(operation(e.Decision, spec.Provision))
		case provision.EventRetry:
			c.doing(agentapi.Operation{Part: agentapi.PartProvision, Field: stepField(e.Decision.Step),
				Text: fmt.Sprintf("run step %s again in %v: attempt %d failed", e.Decision.Step, e.Wait, e.Attempt)})
		}
		a.log.Info("provisioning step", "step", e.Decision.Step, "event", string(e.Kind), "why", e.Decision.Why, "attempt", e.Attempt)
		a.readSteps(host, spec)
	})
	a.readSteps(host, spec)
	if err == nil {
		return nil, false
	}
	e, ok := errors.AsType[*provision.StepError](err)
	switch {
	case ctx.Err() != nil: // the agent is exiting; the next one resumes
		return new(problemOf("provisioning was interrupted", err, "Provisioning resumes when the agent restarts.")), true
	case !ok:
		return new(problemOf("the provisioning steps cannot be run", err, "See the error, and send the spec again.")), !begun && !errors.Is(err, provision.ErrCorrupt) && !errors.Is(err, provision.ErrVersion)
	case errors.Is(err, provision.ErrUnknownSecret):
		return new(problemOf("step "+e.Step+" lacks a secret", e.Err, "Apply again: secrets are sent with the spec and kept only in the agent's memory.")), false
	case errors.Is(err, upload.ErrNotUploaded):
		return new(problemOf("step "+e.Step+" lacks its files", e.Err, "Apply again: that uploads them.")), false
	case errors.Is(err, provision.ErrFailedBefore):
		return new(problemOf("step "+e.Step+" failed", e.Err, "Fix it, and apply again.")), false
	case e.Attempts > 1:
		e.Err = fmt.Errorf("%d attempts, last error: %w", e.Attempts, e.Err)
	}
	return new(problemOf("step "+e.Step+" failed", e.Err, "Fix it, and apply again: it is not retried until then.")), false
}

// readSteps caches the recorded state of the steps for the status, in the spec's order.
func (a *Agent) readSteps(host *provision.Host, spec *agentapi.Spec) {
	record, err := host.Record()
	if err != nil {
		a.log.Warn("the record of provisioning steps cannot be read", "error", err) // running the steps also reports this
		return
	}
	place := func(name string) int {
		i := slices.IndexFunc(spec.Provision, func(s agentapi.Step) bool { return s.Name == name })
		if i < 0 {
			return len(spec.Provision)
		}
		return i
	}
	var all []agentapi.StepStatus
	for _, name := range slices.Sorted(maps.Keys(record.Steps)) {
		e := record.Steps[name]
		all = append(all, agentapi.StepStatus{Name: name, State: e.State, Hash: e.Hash, At: e.At})
	}
	slices.SortStableFunc(all, func(x, y agentapi.StepStatus) int { return cmp.Compare(place(x.Name), place(y.Name)) })
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.steps.status = all
}

// pendingProvision returns the step operations that the next PUT of the spec would perform. It inspects the steps'
// files, and blocks for at most diskBound.
func (a *Agent) pendingProvision(spec *agentapi.Spec) ([]agentapi.Operation, []agentapi.Problem) {
	a.mu.Lock()
	secrets := a.mu.steps.secrets
	a.mu.Unlock()
	ops, problems := a.planSteps(spec, secrets)
	for i := range problems {
		problems[i].Sensitive = true
	}
	return ops, problems
}

func (a *Agent) planSteps(spec *agentapi.Spec, secrets agentapi.Secrets) ([]agentapi.Operation, []agentapi.Problem) {
	const what = "the provisioning steps cannot be planned"
	steps, err := provision.FromSpec(spec.Provision, secrets)
	if err != nil {
		return nil, []agentapi.Problem{problemOf(what, err, "Correct the steps.")}
	}
	made := make(chan provision.Plan, 1) // avoids a data race with a result that arrives after the timeout
	err = a.disks.Do("the files of provisioning steps", diskBound, func() error {
		plan, err := a.provisionHost(spec.Node).Plan(steps)
		made <- plan
		return err
	})
	if err != nil {
		return nil, []agentapi.Problem{problemOf(what, err, "See the error.")}
	}
	return operations(<-made, spec.Provision), nil
}

// operations describes the decisions of a plan, except for skipped steps.
func operations(plan provision.Plan, steps []agentapi.Step) []agentapi.Operation {
	var ops []agentapi.Operation
	for _, d := range plan {
		if d.Action != provision.Skip {
			ops = append(ops, operation(d, steps))
		}
	}
	return ops
}

func stepField(name string) string { return agentapi.PartProvision + "." + name }

// operation describes a decision for display.
func operation(d provision.Decision, steps []agentapi.Step) agentapi.Operation {
	o := agentapi.Operation{Part: agentapi.PartProvision, Field: stepField(d.Step)}
	switch d.Action {
	case provision.Run:
		o.Text = fmt.Sprintf("run step %s: %s", d.Step, d.Why)
	case provision.Change:
		o.Text = fmt.Sprintf("step %s differs: %s", d.Step, differences(d, steps))
	case provision.Forget:
		o.Text = fmt.Sprintf("forget step %s: %s", d.Step, d.Why)
	default:
		o.Text = fmt.Sprintf("run step %s again: %s", d.Step, d.Why)
		if len(d.Changes) > 0 {
			o.Text += "; " + differences(d, steps)
		}
	}
	return o
}

// differences lists the changed attributes by their names in the spec. It omits the values, because any of them may be
// sensitive in Terraform.
func differences(d provision.Decision, steps []agentapi.Step) string {
	group := "shell."
	if slices.ContainsFunc(steps, func(s agentapi.Step) bool { return s.Name == d.Step && s.File != nil }) {
		group = "file."
	}
	var words []string
	for _, c := range d.Changes {
		name := c.Attribute
		if name != "kind" && name != "sha256" {
			name = group + name
		}
		words = append(words, name)
	}
	return strings.Join(words, ", ")
}

// checkSteps validates the spec's steps.
func checkSteps(spec *agentapi.Spec, secrets agentapi.Secrets) error {
	steps, err := provision.FromSpec(spec.Provision, secrets)
	if err != nil {
		return err
	}
	return provision.Validate(steps)
}
