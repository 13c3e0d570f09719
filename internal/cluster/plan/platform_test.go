// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func inCloud() spec.Cluster {
	d := clustertest.ThreeNodes()
	d.Location = spec.Location{Project: "acme", Cluster: "orders"}
	d.Cloud = &machines.Cluster{Image: "first", Nodes: map[string]machines.Node{"a": {}, "b": {}, "c": {}}}
	return d
}

func TestReconfigured(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*spec.Cluster)
		want   []string
	}{
		"log level":        {func(d *spec.Cluster) { d.Log.Level = "debug" }, nil},
		"image":            {func(d *spec.Cluster) { d.Cloud.Image = "second" }, []string{"", "a", "b", "c"}},
		"disk size":        {func(d *spec.Cluster) { d.Stores[0].SizeGB++ }, []string{"", "a", "b", "c"}},
		"one machine type": {func(d *spec.Cluster) { d.Cloud.Nodes["b"] = machines.Node{MachineType: "large"} }, []string{"", "b"}},
		"one more node":    {func(d *spec.Cluster) { d.Nodes["d"], d.Cloud.Nodes["d"] = d.Nodes["a"], machines.Node{} }, []string{""}},
	} {
		want := inCloud()
		tc.change(&want)
		if got := Reconfigured(inCloud(), want); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// TestInterruptedReplacement: an apply was killed after it had replaced a, while it was deleting b. The steps do not
// depend on whether that deletion has finished.
func TestInterruptedReplacement(t *testing.T) {
	old, want := inCloud(), inCloud()
	want.Cloud.Image = "second"
	replace := []platform.Step{{Text: "delete machine", Impact: platform.Replaces}, {Text: "create machine", Impact: platform.Replaces}}
	wait := []platform.Step{{Text: "wait for machine", Impact: platform.Waits}}
	seen := converged(t, old)
	seen.Platform = platform.Pending{"a": replace, "b": wait} // back to the first image
	b := Baseline{LevelRaised: true}.Next("an id", old, seen)
	steps := []string{
		"node b: gce: apply the new configuration to its machine, and create, stop or replace the machine if necessary",
		"node c: gce: delete machine; create machine",
	}
	for _, ofB := range [][]platform.Step{wait, {{Text: "create machine", Impact: platform.Creates}}} {
		ops := For("an id", old, want, b.Reconfigure(Reconfigured(old, want), platform.Pending{"b": ofB, "c": replace}))
		if diff := cmp.Diff(steps, ops.Lines()); diff != "" {
			t.Error(diff)
		}
	}
}

func TestDestructiveStepsAreWarnings(t *testing.T) {
	for want, step := range map[string]platform.Step{
		"This change deletes machines":    {Impact: platform.Replaces},
		"This change may delete machines": {Impact: platform.Replaces, Conditional: true},
		"This change cannot be undone":    {Irreversible: true},
		"":                                {Impact: platform.Stops},
	} {
		got := ""
		for _, p := range PlatformOperations(spec.Location{}, platform.Pending{"a": {step}, "b": {step}}).Warnings(spec.Cluster{}) {
			got += p.What
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", step, got, want)
		}
	}
}
