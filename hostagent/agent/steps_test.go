// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision"
)

// Repeated convergences do not rerun a failed step, but do retry steps that could not be started.
//
// Without the ended flag, the test fails with one mark per convergence.
func TestFailedStepInBackground(t *testing.T) {
	dir := t.TempDir()
	a, err := open(t.Context(), Options{Dir: dir, Binary: "/bin/false", Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	spec := (&agentapi.Spec{
		Cluster: agentapi.Cluster{Name: "orders", ID: "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"}, Node: "a",
		Servers:   []agentapi.Server{{Name: "a", Address: "127.0.0.1:8300", Voter: true}},
		Stores:    []agentapi.StoreSpec{{Path: filepath.Join(dir, "data")}},
		Provision: []agentapi.Step{{Name: "s", Shell: &agentapi.ShellStep{Script: "echo x >> marks; exit 1", Dir: dir}}},
	}).WithDefaults()
	if _, err := a.acceptLocked(t.Context(), spec, nil, false); err != nil {
		t.Fatal(err)
	}
	again := func(what string, marks string) {
		t.Helper()
		if !a.convergeOnce(t.Context()) {
			t.Fatal("convergeOnce returned false")
		}
		if len(a.problemsNow()) != 1 || !strings.Contains(a.problemsNow()[0].What, what) {
			t.Errorf("%+v", a.problemsNow())
		}
		if b, err := os.ReadFile(filepath.Join(dir, "marks")); string(b) != marks || err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Errorf("marks %q, %v; want %q", b, err, marks)
		}
	}
	record := filepath.Join(dir, nodedir.ProvisionDir)
	if err := os.WriteFile(record, nil, 0o600); err != nil { // a file blocks the record's directory
		t.Fatal(err)
	}
	again("cannot be run", "")
	again("cannot be run", "")
	if err := os.Remove(record); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		again("step s failed", "x\n")
	}
	if _, err := a.acceptLocked(t.Context(), spec, nil, false); err != nil {
		t.Fatal(err)
	}
	a.converge(true)
	again("step s failed", "x\nx\n")
	a.converge(false) // requested without a new spec
	again("step s failed", "x\nx\n")
}

// TestStepOperations checks the description of each kind of decision.
func TestStepOperations(t *testing.T) {
	steps := []agentapi.Step{{Name: "motd", File: &agentapi.FileStep{}}, {Name: "tune", Shell: &agentapi.ShellStep{}}}
	var texts []string
	for _, o := range operations(provision.Plan{
		{Step: "done", Action: provision.Skip, Why: "done"},
		{Step: "tune", Action: provision.Run, Why: "it has never run here"},
		{Step: "motd", Action: provision.Rerun, Why: "its file was changed on disk: content"},
		{Step: "tune", Action: provision.Rerun, Why: "it failed", Changes: []provision.Difference{{Attribute: "script", From: "1", To: "2"}}},
		{Step: "motd", Action: provision.Change, Changes: []provision.Difference{{Attribute: "mode", From: "0644", To: "0600"}, {Attribute: "owner", To: "root"}}},
		{Step: "motd", Action: provision.Change, Changes: []provision.Difference{{Attribute: "kind", From: "shell", To: "file"}}},
		{Step: "old", Action: provision.Forget, Why: "no longer among the steps; its changes remain"},
	}, steps) {
		texts = append(texts, o.Field+": "+o.Text)
	}
	if diff := cmp.Diff([]string{
		"provision.tune: run step tune: it has never run here",
		"provision.motd: run step motd again: its file was changed on disk: content",
		"provision.tune: run step tune again: it failed; shell.script",
		"provision.motd: step motd differs: file.mode, file.owner",
		"provision.motd: step motd differs: kind",
		"provision.old: forget step old: no longer among the steps; its changes remain",
	}, texts); diff != "" {
		t.Error(diff)
	}
}

// pendingProvision uses the recorded steps to report what the next PUT would do.
func TestPendingProvision(t *testing.T) {
	dir := t.TempDir()
	a, err := open(t.Context(), Options{Dir: dir, Binary: "/bin/false", Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "motd")
	spec := &agentapi.Spec{Node: "a", Provision: []agentapi.Step{{Name: "motd", File: &agentapi.FileStep{Path: path, Template: "{{.pw}}", SecretVars: map[string]string{"pw": "db"}}}}}
	a.mu.steps = provisioning{asked: true, secrets: agentapi.Secrets{"db": "hunter2"}}
	if problems := a.provisionLocked(t.Context(), &convergence{}, spec); len(problems) > 0 {
		t.Fatalf("%+v", problems)
	}
	a.mu.steps.secrets = nil // as after a restart
	if ops, problems := a.pendingProvision(spec); len(ops)+len(problems) > 0 {
		t.Errorf("%v %v", ops, problems)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	ops, problems := a.pendingProvision(spec)
	if len(problems) > 0 || len(ops) != 1 || ops[0].Text != "run step motd again: its file was changed on disk: mode 0644 instead of 0600" {
		t.Errorf("%v %v", ops, problems)
	}
}
