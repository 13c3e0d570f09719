// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

const resourceType = "holdfast_cluster"

var clusterType = sync.OnceValue(func() tftypes.Type { return schemas().ResourceSchemas[resourceType].ValueType() })

// terraform is the state, and the last plan.
type terraform struct {
	state, refreshed, planned object
	config                    edits.Config
}

// An object is a resource instance. The zero value does not exist.
type object struct {
	value    tftypes.Value
	private  []byte
	identity *tfprotov6.ResourceIdentityData
}

func (w *World) encode(v tftypes.Value) *tfprotov6.DynamicValue {
	if v.IsNull() {
		v = tftypes.NewValue(clusterType(), nil)
	}
	encoded, err := tfprotov6.NewDynamicValue(v.Type(), v)
	w.must(err)
	return &encoded
}

func (w *World) decode(encoded *tfprotov6.DynamicValue) tftypes.Value {
	v, err := encoded.Unmarshal(clusterType())
	w.must(err)
	return v
}

func errorOf(diagnostics []*tfprotov6.Diagnostic) error {
	var all []error
	for _, d := range diagnostics {
		if d.Severity == tfprotov6.DiagnosticSeverityError {
			all = append(all, fmt.Errorf("%s: %s", d.Summary, d.Detail))
		}
	}
	return errors.Join(all...)
}

// inconsistent returns Terraform's error for differences that the protocol forbids, or nil if there are none.
func inconsistent(what string, differences []string) error {
	if len(differences) == 0 {
		return nil
	}
	return fmt.Errorf("%s %s:\n%s", edits.ProviderBug, what, strings.Join(differences, "\n"))
}

// evaluate returns the value of a configuration. Machines that another provider has yet to create are unknown.
func (w *World) evaluate(c edits.Config) tftypes.Value {
	w.mu.Lock()
	defer w.mu.Unlock()
	own := map[string]any{"name": clusterName}
	for node, n := range c.Nodes {
		switch m := w.machines[node]; {
		case c.Shape != edits.Foreign:
		case m != nil && m.origin == n.Machine:
			own["nodes."+node+".instance_id"] = "i-" + m.id
		default:
			own["nodes."+node+".instance_id"] = tftypes.UnknownValue
			own["nodes."+node+".address"] = tftypes.UnknownValue
		}
	}
	return valueOf(clusterType(), c.Arguments(func(any) any { return tftypes.UnknownValue }, own))
}

// load reads an object from the state file.
func (p *process) load(state object) object {
	if state.value.IsNull() {
		return state
	}
	w := p.w
	text, err := json.Marshal(plain(state.value))
	w.must(err)
	resp, err := p.UpgradeResourceState(w.t.Context(), &tfprotov6.UpgradeResourceStateRequest{TypeName: resourceType,
		Version: schemas().ResourceSchemas[resourceType].Version, RawState: &tfprotov6.RawState{JSON: text}})
	w.must(err)
	w.must(errorOf(resp.Diagnostics))
	state.value = w.decode(resp.UpgradedState)
	return state
}

func (p *process) refresh(state object) (object, error) {
	w := p.w
	if state.value.IsNull() {
		return state, nil
	}
	resp, err := p.ReadResource(w.t.Context(), &tfprotov6.ReadResourceRequest{TypeName: resourceType,
		CurrentState: w.encode(state.value), Private: state.private, CurrentIdentity: state.identity})
	w.must(err)
	if err := errorOf(resp.Diagnostics); err != nil {
		return state, err
	}
	return object{w.decode(resp.NewState), resp.Private, resp.NewIdentity}, nil
}

func (p *process) plan(prior object, config tftypes.Value) (planned object, warnings []*tfprotov6.Diagnostic, err error) {
	w := p.w
	encoded := w.encode(config)
	valid, err := p.ValidateResourceConfig(w.t.Context(), &tfprotov6.ValidateResourceConfigRequest{TypeName: resourceType, Config: encoded})
	w.must(err)
	if err := errorOf(valid.Diagnostics); err != nil {
		return object{}, nil, err
	}
	proposed := propose(schemas().ResourceSchemas[resourceType].Block.Attributes, prior.value, config)
	resp, err := p.PlanResourceChange(w.t.Context(), &tfprotov6.PlanResourceChangeRequest{TypeName: resourceType, Config: encoded,
		PriorState: w.encode(prior.value), PriorPrivate: prior.private, PriorIdentity: prior.identity, ProposedNewState: w.encode(proposed)})
	w.must(err)
	if err := errorOf(resp.Diagnostics); err != nil {
		return object{}, nil, err
	}
	if len(resp.RequiresReplace) > 0 && !prior.value.IsNull() {
		w.t.Errorf("the plan replaces the cluster, because of %v", resp.RequiresReplace)
	}
	planned = object{w.decode(resp.PlannedState), resp.PlannedPrivate, resp.PlannedIdentity}
	return planned, resp.Diagnostics, inconsistent("invalid plan", differences("", config, planned.value, tftypes.Value.IsNull))
}

// Plan implements edits.World.
func (w *World) Plan(c edits.Config) edits.Plan {
	if c.Shape == edits.SSH {
		w.change(func() { w.provide(c) })
		time.Sleep(bootTime)
	}
	p := w.startProvider(c.Build)
	defer p.exit()
	tf := &w.terraform
	tf.config = c
	var warnings []*tfprotov6.Diagnostic
	var err error
	tf.state = p.load(tf.state)
	tf.refreshed, err = p.refresh(tf.state)
	if err == nil {
		tf.planned, warnings, err = p.plan(tf.refreshed, w.evaluate(c))
	}
	if err != nil {
		return edits.Plan{Refusal: err.Error()}
	}
	changes := tf.changes(tf.planned)
	if changes == "" {
		return edits.Plan{}
	}
	return edits.Plan{Changes: changes, Lines: linesOf(tf.planned, warnings)}
}

// changes describes how a planned object differs from the refreshed one.
func (tf *terraform) changes(planned object) string {
	if tf.refreshed.value.IsNull() {
		return "create"
	}
	return strings.Join(differences("", tf.refreshed.value, planned.value, nothing), "\n")
}

func linesOf(planned object, warnings []*tfprotov6.Diagnostic) (lines []string) {
	operations := parts(planned.value)["planned_operations"]
	for _, o := range inOrder(parts(operations)) {
		var line string
		_ = o.As(&line) // an unknown element announces nothing
		lines = append(lines, line)
	}
	if !operations.IsKnown() {
		for _, d := range warnings {
			lines = append(lines, strings.Split(d.Detail, "\n")...)
		}
	}
	return lines
}

// Drift implements edits.World.
func (w *World) Drift() string {
	tf := &w.terraform
	all := differences("", tf.state.value, tf.refreshed.value, nothing)
	if !bytes.Equal(tf.state.private, tf.refreshed.private) {
		all = append(all, fmt.Sprintf("private state:\n%s\n%s", readable(tf.state.private), readable(tf.refreshed.private)))
	}
	return strings.Join(all, "\n")
}

// readable decodes the values of a private state.
func readable(private []byte) (values map[string][]byte) {
	_ = json.Unmarshal(private, &values) // only for a message
	return values
}

// Apply implements edits.World.
func (w *World) Apply(stop edits.Interruption) (o edits.Outcome) {
	c := w.terraform.config
	c.Unknown = nil
	p := w.startProvider(c.Build)
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	w.must(os.WriteFile(w.logFile(), nil, 0o600))
	w.change(func() {
		w.outcome = edits.Outcome{}
		w.countdown = stop.After
		w.interrupt = func() {
			w.log("INTERRUPTED: %+v", stop)
			if stop.Kill {
				p.exit()
			}
			cancel()
		}
		if c.Shape == edits.Foreign {
			w.provide(c)
		}
	})
	failure := p.apply(ctx, w.evaluate(c))
	p.exit()
	w.change(func() { w.countdown = 0 })
	time.Sleep(restTime)
	w.change(func() { o = w.outcome })
	if failure != nil {
		o.Error = failure.Error()
	}
	log, err := os.ReadFile(w.logFile())
	w.must(err)
	o.Log = []string{string(log)}
	return o
}

// apply plans again with all values known, applies that plan, and stores the result.
func (p *process) apply(ctx context.Context, config tftypes.Value) error {
	w := p.w
	tf := &w.terraform
	tf.state = tf.refreshed
	if tf.changes(tf.planned) == "" {
		return nil
	}
	final, _, err := p.plan(tf.state, config)
	if err == nil {
		err = inconsistent("inconsistent final plan", differences("", tf.planned.value, final.value, isUnknown))
	}
	if err != nil || tf.changes(final) == "" {
		return err
	}
	resp, err := p.ApplyResourceChange(ctx, &tfprotov6.ApplyResourceChangeRequest{TypeName: resourceType, Config: w.encode(config),
		PriorState: w.encode(tf.state.value), PlannedState: w.encode(final.value), PlannedPrivate: final.private, PlannedIdentity: final.identity})
	w.must(err)
	if p.exited() {
		return nil
	}
	tf.state = object{w.decode(resp.NewState), resp.Private, resp.NewIdentity}
	if !tf.state.value.IsFullyKnown() {
		return errors.Join(inconsistent("invalid result", []string{"a value is unknown"}), errorOf(resp.Diagnostics))
	}
	if err := errorOf(resp.Diagnostics); err != nil {
		return err
	}
	return inconsistent("inconsistent result after apply", differences("", final.value, tf.state.value, isUnknown))
}
