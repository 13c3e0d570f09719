// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// In a plan that repairs a node whose agent is down, agent_version is unknown but the other values are binding. The test
// fails if "effective" is read with decode, which requires every value to be known.
func TestPlannedEffectiveOfASilentNode(t *testing.T) {
	d := spec.Cluster{FailoverMode: options.Disabled, Nodes: map[string]spec.Node{"a": {Voter: true, LogStore: options.RaftLogStore{Backend: "wal"}}}}
	before := effective.Node{
		Agent: effective.AgentUnreachable, Engine: agentapi.EngineRunning,
		Stores: []effective.Store{{Path: "/srv/a/data1/store"}},
	}
	before.RaftLogStore.Backend = "wal"
	v, ds := effective.Value(t.Context(), map[string]effective.Node{"a": effective.Planned(d, "a", before, nil)})
	if ds.HasError() {
		t.Fatal(ds)
	}
	m := model.Cluster{Effective: v}
	var read diag.Diagnostics
	planned := effective.Of(t.Context(), &m, &read)
	if read.HasError() {
		t.Fatal(read)
	}
	if !planned["a"].AgentVersion.IsUnknown() {
		t.Errorf("agent_version is %v, want unknown", planned["a"].AgentVersion)
	}
	after := before
	after.Stores = nil
	if diff := cmp.Diff(before.Stores, effective.AfterApply(after, planned["a"]).Stores); diff != "" {
		t.Errorf("stores after the apply (-planned +state):\n%s", diff)
	}
}

// A node that falls short of the plan is reported with its health findings, even if its engine runs. Findings about a
// node that matches the plan are not a failure.
func TestShortfallsIncludeFindings(t *testing.T) {
	d := clustertest.ThreeNodes()
	v := observation{effective: asWanted(d), specs: clustertest.Specs(d), ready: d.Names(), health: health.Verdict{Findings: []health.Finding{
		{Node: "a", Summary: "the log is slow", Detail: "its disk is busy"},
		{Node: "b", Summary: "the step tune failed", Detail: "exit status 3", Remedy: "Mend its script."},
	}}}
	if got := v.shortfalls(d); got != nil {
		t.Errorf("got shortfalls %q, want none", got)
	}
	b := v.effective["b"]
	b.Pending = []string{"provision: run step tune"}
	v.effective["b"] = b
	if diff := cmp.Diff([]string{"node b: provision: run step tune", "node b: the step tune failed: exit status 3. Mend its script."}, v.shortfalls(d)); diff != "" {
		t.Error(diff)
	}
}

// A plan that cannot observe the machines leaves the failover directories of a new mode unknown.
func TestPlanWithoutMachines(t *testing.T) {
	d := clustertest.OnMachines()
	for name, tc := range map[string]struct {
		mode  string
		specs bool
		open  bool
	}{
		"the same mode":           {mode: d.FailoverMode},
		"another mode":            {mode: options.SideDisk, open: true},
		"another mode, and specs": {mode: options.SideDisk, specs: true},
	} {
		want := d
		want.FailoverMode = tc.mode
		var all map[string]*agentapi.Spec
		if tc.specs {
			all = clustertest.Specs(want)
		}
		var m model.Cluster
		if ds := planComputed(t.Context(), &m, &model.Cluster{}, want, asWanted(d), all, nil); ds.HasError() {
			t.Fatal(ds)
		}
		if m.Effective.Elements()["a"].IsUnknown() != tc.open {
			t.Errorf("%s: %v", name, m.Effective)
		}
	}
}
