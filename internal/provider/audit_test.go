// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
)

// Every apply of an acceptance test is audited: the stops, restarts and removals that the nodes recorded must be the planned ones.

// recorder returns what each existing node has recorded since it was created.
type recorder func() map[string]planned.Events

// audit begins the audit of one apply, and returns the function that completes it.
func audit(t *testing.T, record recorder) func(steps []string, succeeded bool) {
	before := record()
	return func(steps []string, succeeded bool) {
		t.Helper()
		after, happened := record(), map[string]planned.Events{}
		for name, was := range before {
			is, exists := after[name]
			happened[name] = planned.Events{EngineStops: is.EngineStops - was.EngineStops, EngineStarts: is.EngineStarts - was.EngineStarts,
				EngineUnknown: is.EngineUnknown || was.EngineUnknown, Removed: !exists}
		}
		if err := planned.Check(steps, happened, succeeded); err != nil {
			t.Error(err)
		}
	}
}

// record reads the logs of the agents.
func (s *site) record() map[string]planned.Events {
	all := map[string]planned.Events{}
	logs, _ := filepath.Glob(filepath.Join(s.dir, "nodes", "*", "agent.log")) // the pattern is valid
	for _, path := range logs {
		log, err := os.ReadFile(path)
		all[filepath.Base(filepath.Dir(path))] = planned.Events{EngineUnknown: err != nil,
			EngineStops: strings.Count(string(log), "stopping the engine"), EngineStarts: strings.Count(string(log), "started the engine")}
	}
	return all
}

// record lists the machines. Their simulated engines cannot restart.
func (f *farm) record() map[string]planned.Events {
	all := map[string]planned.Events{}
	for _, name := range f.names() {
		all[name] = planned.Events{EngineUnknown: true}
	}
	return all
}

var destroying = regexp.MustCompile(`holdfast_(cluster|client_pool)\..*: Destroying`)

// audit begins the audit of a command, and returns the function that completes it with the command's output.
func (tf *workdir) audit(args []string) func(out string, succeeded bool) {
	if args[0] != "apply" || slices.Contains(args, "-destroy") {
		return func(string, bool) {}
	}
	done := audit(tf.t, tf.record)
	return func(out string, succeeded bool) {
		tf.t.Helper()
		if destroying.MatchString(out) {
			return // Terraform's plan showed the destruction
		}
		steps, err := planned.Steps(filepath.Join(tf.dir, "terraform.tfstate"), out, succeeded)
		if err != nil {
			tf.t.Fatal(err)
		}
		done(steps, succeeded && strings.Contains(out, "Modifications complete"))
	}
}

// audited serves a provider in this process, and audits each apply of a cluster.
func audited(t *testing.T, record recorder, serve func() (tfprotov6.ProviderServer, error)) func() (tfprotov6.ProviderServer, error) {
	return func() (tfprotov6.ProviderServer, error) {
		server, err := serve()
		return &auditor{ProviderServer: server, t: t, record: record}, err
	}
}

type auditor struct {
	tfprotov6.ProviderServer

	t      *testing.T
	record recorder
}

func (a *auditor) ApplyResourceChange(ctx context.Context, req *tfprotov6.ApplyResourceChangeRequest) (*tfprotov6.ApplyResourceChangeResponse, error) {
	if destroys, _ := req.PlannedState.IsNull(); destroys || req.TypeName != "holdfast_cluster" {
		return a.ProviderServer.ApplyResourceChange(ctx, req)
	}
	steps, err := a.steps(ctx, req)
	if err != nil {
		return nil, err
	}
	done := audit(a.t, a.record)
	resp, err := a.ProviderServer.ApplyResourceChange(ctx, req)
	failed := err != nil || slices.ContainsFunc(resp.Diagnostics, func(d *tfprotov6.Diagnostic) bool { return d.Severity == tfprotov6.DiagnosticSeverityError })
	done(steps, !failed)
	return resp, err
}

// steps returns the planned_operations of a request.
func (a *auditor) steps(ctx context.Context, req *tfprotov6.ApplyResourceChangeRequest) ([]string, error) {
	schemas, err := a.GetProviderSchema(ctx, &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		return nil, err
	}
	state, err := req.PlannedState.Unmarshal(schemas.ResourceSchemas[req.TypeName].ValueType())
	if err != nil {
		return nil, err
	}
	var attributes map[string]tftypes.Value
	if err := state.As(&attributes); err != nil || !attributes["planned_operations"].IsKnown() {
		return nil, err
	}
	var list []tftypes.Value
	if err := attributes["planned_operations"].As(&list); err != nil {
		return nil, err
	}
	steps := make([]string, len(list))
	for i, v := range list {
		if err := v.As(&steps[i]); err != nil {
			return nil, err
		}
	}
	return steps, nil
}
