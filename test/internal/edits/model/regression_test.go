// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits/model"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

func apply(t *testing.T, w edits.World, c edits.Config, stop edits.Interruption) edits.Outcome {
	t.Helper()
	if p := w.Plan(c); p.Refusal != "" {
		t.Fatal(p.Refusal)
	}
	o := w.Apply(stop)
	if o.Error != "" || o.Outage != "" || o.Interrupted != (stop.After > 0) {
		t.Fatalf("%+v", o)
	}
	return o
}

// Few seeds kill an apply after a server has joined, and then revert it.
func TestRevertAfterKill(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		three := edits.Initial(edits.SSH)
		four := edits.Initial(edits.SSH)
		four.Nodes["d"] = edits.Node{Role: edits.Voter, Machine: edits.Machine{Host: 4}}
		apply(t, w, three, edits.Interruption{})
		apply(t, w, four, edits.Interruption{After: 9, Kill: true}) // the last spec
		if p := w.Plan(three); !strings.Contains(p.Refusal, "servers that the state lacks") {
			t.Fatalf("the plan was not refused, although %s: %v", w.Differs(three), p.Lines)
		}
		apply(t, w, four, edits.Interruption{})
		apply(t, w, three, edits.Interruption{})
		if difference := w.Differs(three); difference != "" {
			t.Error(difference)
		}
	})
}

// An apply is killed after it has created a server's machine, which no spec lists yet. The plan names it, and its advice works.
func TestMachineOfKilledApply(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		three := edits.Initial(edits.GCE)
		four := edits.Initial(edits.GCE)
		four.Nodes["d"] = edits.Node{Role: edits.NonVoter}
		warns := func() bool {
			return strings.Contains(strings.Join(w.Plan(three).Texts, "\n"), "created them for these nodes: d")
		}
		apply(t, w, three, edits.Interruption{})
		apply(t, w, four, edits.Interruption{After: 4, Kill: true})
		if !warns() {
			t.Error("the plan does not name the machine")
		}
		apply(t, w, four, edits.Interruption{})
		apply(t, w, three, edits.Interruption{})
		if warns() {
			t.Error("the plan still names the machine after its removal")
		}
	})
}

// The gate times out during an observation, which then reports the next server as down.
func TestFaultyStepIsAppliedAgain(t *testing.T) { run(t, edits.Foreign, edits.Rollouts, 42, 2) }

func TestLabelOfHungMachine(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		c := edits.Initial(edits.GCE)
		apply(t, w, c, edits.Interruption{})
		w.Kill("c")
		c.Values["gce.labels.release"] = "next"
		apply(t, w, c, edits.Interruption{})
	})
}

func TestVoteMovesWithStep(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		c := edits.Initial(edits.SSH)
		apply(t, w, c, edits.Interruption{})
		c.Nodes["a"] = edits.Node{Role: edits.NonVoter}
		c.Nodes["d"] = edits.Node{Role: edits.Voter, Machine: edits.Machine{Host: 4}}
		commands := []any{edits.Disconnect, edits.Pause, edits.Reconnect}
		c.Values["provision"] = []any{map[string]any{"name": "tune", "shell": map[string]any{"inline": commands}}}
		c.Values["timeouts.update"] = "5m"
		apply(t, w, c, edits.Interruption{})
	})
}

// A newer provider adopts a pinned cluster. The location of a cluster on Compute Engine is also its import ID.
func TestLostState(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		c := edits.Initial(edits.GCE)
		c.Nodes = map[string]edits.Node{"a": {Role: edits.Voter}, "b": {Role: edits.Client}}
		c.Values["binary_version"] = edits.Version(0)
		apply(t, w, c, edits.Interruption{})
		if p := w.Import(c); p.Refusal != "" || !slices.Equal(slices.Sorted(slices.Values(p.Changed)), slices.Sorted(maps.Keys(c.Dependents))) {
			t.Errorf("the plan of the generated configuration must only adopt the keys: %s%s", p.Refusal, p.Changes)
		}
		w.LoseState()
		c.Build++
		apply(t, w, c, edits.Interruption{})
		if difference := w.Differs(c); difference != "" {
			t.Error(difference)
		}
	})
}

// If the plan does not know a pin of a missing build, only the apply can refuse it. Sequences therefore never hide one.
func TestUnknownPinOfMissingBuild(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		c := edits.Initial(edits.SSH)
		c.Nodes = map[string]edits.Node{"a": {Role: edits.Voter}}
		apply(t, w, c, edits.Interruption{})
		c.Build = 2
		c.Values["binary_version"] = edits.Version(1)
		c.Unknown = []string{"binary_version"}
		if p := w.Plan(c); p.Refusal != "" {
			t.Fatal(p.Refusal)
		}
		o := w.Apply(edits.Interruption{})
		if !strings.Contains(o.Error, "The pinned version is not available") || len(o.Disruptions) > 0 {
			t.Fatalf("the apply did not refuse the pin before its first disruption: %+v", o)
		}
		c.Values["binary_version"] = edits.Version(0)
		apply(t, w, c, edits.Interruption{})
		if difference := w.Differs(c); difference != "" {
			t.Error(difference)
		}
	})
}

func TestPoolFollowsUnknownCA(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		c := edits.Initial(edits.SSH)
		c.Nodes = map[string]edits.Node{"a": {Role: edits.Voter}}
		c.PoolNodes = map[string]edits.Node{"w": {Role: edits.Pooled, Machine: edits.Machine{Host: 1}}}
		apply(t, w, c, edits.Interruption{})
		c.Values["tls.ca_rotation"] = "next"
		c.Unknown = []string{"tls.ca_rotation"}
		apply(t, w, c, edits.Interruption{})
		if difference := w.Differs(c); difference != "" {
			t.Error(difference)
		}
	})
}
