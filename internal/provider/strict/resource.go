// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package strict

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
	"github.com/zclconf/go-cty/cty"
)

func (s *server) ValidateResourceConfig(ctx context.Context, req *tfprotov6.ValidateResourceConfigRequest) (*tfprotov6.ValidateResourceConfigResponse, error) {
	c, typed := call{block: s.resources[req.TypeName]}, *req
	if c.block != nil {
		written, config := c.receive(&typed.Config) // unlike that of a plan, it precedes ignore_changes
		c.failures = append(c.failures, c.overreaching(s.candidates(req.TypeName, written), written, config)...)
	}
	if c.failed() {
		return &tfprotov6.ValidateResourceConfigResponse{Diagnostics: c.failures}, nil
	}
	return s.ProviderServer.ValidateResourceConfig(ctx, &typed)
}

func (s *server) ReadResource(ctx context.Context, req *tfprotov6.ReadResourceRequest) (*tfprotov6.ReadResourceResponse, error) {
	c, typed := call{block: s.resources[req.TypeName]}, *req
	if c.block == nil {
		return s.ProviderServer.ReadResource(ctx, req)
	}
	current, _ := c.receive(&typed.CurrentState)
	if c.failed() {
		return &tfprotov6.ReadResourceResponse{NewState: req.CurrentState, Private: req.Private, Diagnostics: c.failures}, nil
	}
	resp, err := s.ProviderServer.ReadResource(ctx, &typed)
	if err != nil {
		return nil, err
	}
	resp.NewState = c.send(resp.NewState, current, cty.NilVal)
	resp.Diagnostics = append(resp.Diagnostics, c.failures...)
	return resp, nil
}

func (s *server) PlanResourceChange(ctx context.Context, req *tfprotov6.PlanResourceChangeRequest) (*tfprotov6.PlanResourceChangeResponse, error) {
	c, typed := call{block: s.resources[req.TypeName]}, *req
	if c.block == nil {
		return s.ProviderServer.PlanResourceChange(ctx, req)
	}
	written, config := c.receive(&typed.Config)
	state, prior := c.receive(&typed.PriorState)
	if c.failed() {
		return &tfprotov6.PlanResourceChangeResponse{Diagnostics: c.failures}, nil
	}
	var missed []entry
	from := s.candidates(req.TypeName, written)
	if !config.IsNull() && !prior.IsNull() {
		missed = c.missed(from, written, state)
	}
	for _, e := range missed {
		if _, isWritten := e.in(written); isWritten && from.agree(e) { // only a written key has a sensitive mark
			config = retain(config, prior, e.keys())
			typed.Config = c.write(config, c.inner)
		}
	}
	typed.ProposedNewState = c.write(c.propose(config, prior), c.inner)
	resp, err := s.ProviderServer.PlanResourceChange(ctx, &typed)
	if err != nil {
		return nil, err
	}
	planned := c.read(resp.PlannedState, c.inner)
	if !hasError(resp.Diagnostics) && !config.IsNull() && !c.failed() {
		resp.Diagnostics = append(resp.Diagnostics, c.checkPlan(planned, config, prior, missed)...)
	}
	for i, at := range resp.RequiresReplace { // a deeper path may have another form
		if name, ok := at.NextStep().(tftypes.AttributeName); ok && c.fields[string(name)].dynamic() {
			resp.RequiresReplace[i] = tftypes.NewAttributePath().WithAttributeName(string(name))
		}
	}
	exposed := c.keepSets(c.exposeBlock(planned, written, state), state, written, from.constants())
	unchanged := !planned.IsNull() && planned.RawEquals(prior)
	if unchanged && (s.readOnly() || !c.movesMarks(exposed, state, written, from.constants())) {
		exposed = state
	}
	resp.PlannedState = c.write(exposed, c.outer)
	resp.UnsafeToUseLegacyTypeSystem = c.differs(exposed, written) //nolint:staticcheck // see Plans in the package comment
	resp.Diagnostics = append(resp.Diagnostics, c.failures...)
	return resp, nil
}

func (s *server) ApplyResourceChange(ctx context.Context, req *tfprotov6.ApplyResourceChangeRequest) (*tfprotov6.ApplyResourceChangeResponse, error) {
	c, typed := call{block: s.resources[req.TypeName]}, *req
	if c.block == nil {
		return s.ProviderServer.ApplyResourceChange(ctx, req)
	}
	c.receive(&typed.Config)
	_, prior := c.receive(&typed.PriorState)
	form, planned := c.receive(&typed.PlannedState)
	if c.failed() {
		return &tfprotov6.ApplyResourceChangeResponse{NewState: req.PriorState, Private: req.PlannedPrivate, NewIdentity: req.PlannedIdentity, Diagnostics: c.failures}, nil
	}
	if planned.RawEquals(prior) { // only the form changes, and the resource has planned no apply
		return &tfprotov6.ApplyResourceChangeResponse{NewState: req.PlannedState, Private: req.PlannedPrivate, NewIdentity: req.PlannedIdentity}, nil
	}
	resp, err := s.ProviderServer.ApplyResourceChange(ctx, &typed)
	if err != nil {
		return nil, err
	}
	if form.IsNull() { // a destroy that fails returns the prior state
		form = c.read(req.PriorState, c.outer)
	}
	resp.NewState = c.send(resp.NewState, form, cty.NilVal)
	resp.Diagnostics = append(resp.Diagnostics, c.failures...)
	return resp, nil
}

func hasError(all []*tfprotov6.Diagnostic) bool {
	return slices.ContainsFunc(all, func(d *tfprotov6.Diagnostic) bool { return d.Severity == tfprotov6.DiagnosticSeverityError })
}

func (s *server) ImportResourceState(ctx context.Context, req *tfprotov6.ImportResourceStateRequest) (*tfprotov6.ImportResourceStateResponse, error) {
	c := call{block: s.resources[req.TypeName]}
	resp, err := s.ProviderServer.ImportResourceState(ctx, req)
	if err != nil || c.block == nil {
		return resp, err
	}
	for _, imported := range resp.ImportedResources {
		imported.State = c.send(imported.State, c.presumedForm(c.read(imported.State, c.inner)), cty.NilVal)
	}
	resp.Diagnostics = append(resp.Diagnostics, c.failures...)
	return resp, nil
}

func (s *server) GenerateResourceConfig(ctx context.Context, req *tfprotov6.GenerateResourceConfigRequest) (*tfprotov6.GenerateResourceConfigResponse, error) {
	c, typed := call{block: s.resources[req.TypeName]}, *req
	if c.block == nil {
		return s.ProviderServer.GenerateResourceConfig(ctx, req)
	}
	c.receive(&typed.State)
	if c.failed() {
		return &tfprotov6.GenerateResourceConfigResponse{Diagnostics: c.failures}, nil
	}
	resp, err := s.ProviderServer.GenerateResourceConfig(ctx, &typed)
	if err != nil {
		return nil, err
	}
	resp.Config = c.send(resp.Config, cty.NilVal, cty.NilVal)
	resp.Diagnostics = append(resp.Diagnostics, c.failures...)
	return resp, nil
}
