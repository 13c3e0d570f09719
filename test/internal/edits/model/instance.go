// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// An instance is a resource in the state and in the last plan.
type instance struct {
	typeName                  string
	schema                    *tfprotov6.Schema
	kind                      tftypes.Type
	state, refreshed, planned object
}

// An object is a version of an instance. Its value is null if the resource does not exist.
type object struct {
	value    tftypes.Value
	private  []byte
	identity *tfprotov6.ResourceIdentityData
}

func newInstance(address string) *instance {
	typeName, _, _ := strings.Cut(address, ".")
	schema := schemas().ResourceSchemas[typeName]
	i := &instance{typeName: typeName, schema: schema, kind: schema.ValueType()}
	i.state.value = tftypes.NewValue(i.kind, nil)
	return i
}

// changes describes how a planned object differs from the refreshed one.
func (i *instance) changes(planned object) string {
	return strings.Join(differences(i.typeName, i.refreshed.value, planned.value, nothing), "\n")
}

func (w *World) encode(v tftypes.Value) *tfprotov6.DynamicValue {
	encoded, err := tfprotov6.NewDynamicValue(v.Type(), v)
	w.must(err)
	return &encoded
}

// decode also records the attributes that only the provider sets.
func (p *process) decode(i *instance, encoded *tfprotov6.DynamicValue) tftypes.Value {
	v, err := encoded.Unmarshal(i.kind)
	p.w.must(err)
	all := parts(v)
	for _, a := range i.schema.Block.Attributes {
		if a.Computed && !a.Optional && all != nil {
			p.texts = append(p.texts, fmt.Sprint(a.Name, " = ", plain(all[a.Name])))
		}
	}
	return v
}

// errorOf records diagnostics, and returns the errors among them.
func (p *process) errorOf(diagnostics []*tfprotov6.Diagnostic) error {
	var all []error
	for _, d := range diagnostics {
		text := d.Summary + ": " + d.Detail
		p.texts = append(p.texts, text)
		if d.Severity == tfprotov6.DiagnosticSeverityError {
			all = append(all, errors.New(text))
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

// load reads an instance from the state file.
func (p *process) load(i *instance) {
	w := p.w
	text, err := json.Marshal(plain(i.state.value))
	w.must(err)
	resp, err := p.UpgradeResourceState(w.t.Context(), &tfprotov6.UpgradeResourceStateRequest{TypeName: i.typeName,
		Version: i.schema.Version, RawState: &tfprotov6.RawState{JSON: text}})
	w.must(err)
	w.must(p.errorOf(resp.Diagnostics))
	i.state.value = p.decode(i, resp.UpgradedState)
}

func (p *process) refresh(i *instance) error {
	w := p.w
	i.refreshed = i.state
	if i.state.value.IsNull() {
		return nil
	}
	p.load(i)
	resp, err := p.ReadResource(w.t.Context(), &tfprotov6.ReadResourceRequest{TypeName: i.typeName,
		CurrentState: w.encode(i.state.value), Private: i.state.private, CurrentIdentity: i.state.identity})
	w.must(err)
	if err := p.errorOf(resp.Diagnostics); err != nil {
		return err
	}
	i.refreshed = object{p.decode(i, resp.NewState), resp.Private, resp.NewIdentity}
	return nil
}

func (p *process) importState(i *instance, id string) error {
	resp, err := p.ImportResourceState(p.w.t.Context(), &tfprotov6.ImportResourceStateRequest{TypeName: i.typeName, ID: id})
	p.w.must(err)
	if err := p.errorOf(resp.Diagnostics); err != nil {
		return err
	}
	imported := resp.ImportedResources[0]
	i.state = object{p.decode(i, imported.State), imported.Private, imported.Identity}
	err = p.refresh(i)
	i.state = i.refreshed
	return err
}

// plan plans the change of a refreshed instance. A null configuration deletes it.
func (p *process) plan(i *instance, config tftypes.Value) (planned object, warnings []*tfprotov6.Diagnostic, err error) {
	w := p.w
	prior := i.refreshed
	if config.IsNull() {
		return object{config, prior.private, prior.identity}, nil, nil
	}
	encoded := w.encode(config)
	valid, err := p.ValidateResourceConfig(w.t.Context(), &tfprotov6.ValidateResourceConfigRequest{TypeName: i.typeName, Config: encoded,
		ClientCapabilities: &tfprotov6.ValidateResourceConfigClientCapabilities{WriteOnlyAttributesAllowed: true}})
	w.must(err)
	if err := p.errorOf(valid.Diagnostics); err != nil {
		return object{}, nil, err
	}
	stored := i.without(config, func(a *tfprotov6.SchemaAttribute) bool { return a.WriteOnly })
	proposed := propose(i.schema.Block.Attributes, prior.value, stored)
	resp, err := p.PlanResourceChange(w.t.Context(), &tfprotov6.PlanResourceChangeRequest{TypeName: i.typeName, Config: encoded,
		PriorState: w.encode(prior.value), PriorPrivate: prior.private, PriorIdentity: prior.identity, ProposedNewState: w.encode(proposed)})
	w.must(err)
	if err := p.errorOf(resp.Diagnostics); err != nil {
		return object{}, nil, err
	}
	if len(resp.RequiresReplace) > 0 && !prior.value.IsNull() {
		w.t.Errorf("the plan replaces a %s, because of %v", i.typeName, resp.RequiresReplace)
	}
	planned = object{p.decode(i, resp.PlannedState), resp.PlannedPrivate, resp.PlannedIdentity}
	return planned, resp.Diagnostics, inconsistent("invalid plan", differences("", stored, planned.value, tftypes.Value.IsNull))
}

// without returns a value of the instance in which some top-level attributes are null.
func (i *instance) without(v tftypes.Value, omitted func(*tfprotov6.SchemaAttribute) bool) tftypes.Value {
	all := maps.Clone(parts(v))
	for _, a := range i.schema.Block.Attributes {
		if omitted(a) {
			all[a.Name] = tftypes.NewValue(all[a.Name].Type(), nil)
		}
	}
	return tftypes.NewValue(i.kind, all)
}

// apply plans again with all values known, applies that plan, and stores the result.
func (p *process) apply(ctx context.Context, i *instance, config tftypes.Value) error {
	w := p.w
	if i.changes(i.planned) == "" {
		return nil
	}
	final, _, err := p.plan(i, config)
	if err == nil {
		err = inconsistent("inconsistent final plan", differences("", i.planned.value, final.value, isUnknown))
	}
	if err != nil || i.changes(final) == "" {
		return err
	}
	resp, err := p.ApplyResourceChange(ctx, &tfprotov6.ApplyResourceChangeRequest{TypeName: i.typeName, Config: w.encode(config),
		PriorState: w.encode(i.state.value), PlannedState: w.encode(final.value), PlannedPrivate: final.private, PlannedIdentity: final.identity})
	w.must(err)
	if p.exited() {
		return nil
	}
	i.state = object{p.decode(i, resp.NewState), resp.Private, resp.NewIdentity}
	if !i.state.value.IsFullyKnown() {
		return errors.Join(inconsistent("invalid result", []string{"a value is unknown"}), p.errorOf(resp.Diagnostics))
	}
	if err := p.errorOf(resp.Diagnostics); err != nil {
		return err
	}
	return inconsistent("inconsistent result after apply", differences("", final.value, i.state.value, isUnknown))
}
