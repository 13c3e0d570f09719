// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

var (
	previousAgent = agentapi.Agent{Version: "previous", SHA256: "old", Level: formatlevel.Floor, Release: build.Previous}
	olderAgent    = agentapi.Agent{Version: "older", SHA256: "old", Level: formatlevel.Floor - 1, Release: build.Previous - 1}
)

func TestOldEnginesAreRefused(t *testing.T) {
	behind := func(release build.Release) agentapi.Engine {
		return agentapi.Engine{State: agentapi.EngineRunning, Version: release.String(), RestartRequired: []agentapi.Change{{Attribute: reasonBinary, Restart: true}}}
	}
	for name, tc := range map[string]struct {
		agent   agentapi.Agent
		engine  agentapi.Engine
		refused bool
	}{
		"the previous release":             {previousAgent, agentapi.Engine{State: agentapi.EngineRunning}, false},
		"an older release":                 {olderAgent, agentapi.Engine{State: agentapi.EngineRunning}, true},
		"an agent that reports no release": {agentapi.Agent{}, agentapi.Engine{State: agentapi.EngineRunning}, true},
		"an engine that may start again":   {olderAgent, agentapi.Engine{State: agentapi.EngineFailed}, true},
		"an engine that has not exited":    {olderAgent, agentapi.Engine{State: agentapi.EngineHeld}, true},
		"a stopped engine":                 {olderAgent, agentapi.Engine{State: agentapi.EngineStopped}, false},
		"an old engine of a new agent":     {clustertest.CurrentAgent(), behind(build.Previous - 1), true},
		"an interrupted upgrade":           {clustertest.CurrentAgent(), behind(build.Previous), false},
		"a misleading version":             {previousAgent, agentapi.Engine{State: agentapi.EngineRunning, Version: "0.1.0"}, false},
	} {
		for _, node := range []string{"a", "web"} {
			d := clustertest.ThreeNodes()
			d.Nodes["web"] = spec.Node{Client: true}
			seen := converged(t, d)
			seen.change(node, func(st *agentapi.Status) { st.Agent, st.Engine = tc.agent, tc.engine })
			recorded := stored(t, Baseline{LevelRaised: true}.Next("an id", d, seen))
			for caller, r := range map[string]Result{
				"without a state": Compute(Update{ID: "an id", Old: d, Want: d}, seen),
				"with a state":    Compute(Update{ID: "an id", Old: d, Want: d, Recorded: &recorded}, Observation{}),
			} {
				refused := len(r.Errors) == 1 && errors.Is(&r.Errors[0], ErrEngineTooOld) && strings.HasSuffix(r.Errors[0].Why, ": "+node)
				if refused != tc.refused || !refused && len(r.Errors) > 0 {
					t.Errorf("%s on %s, %s: got %v", name, node, caller, r.Errors)
				}
			}
		}
	}
}

// The plan that precedes a destroy must succeed, but its apply must not.
func TestOldEnginesBeforeADestroy(t *testing.T) {
	d := clustertest.ThreeNodes()
	recorded := &Baseline{LevelRaised: true, Nodes: map[string]NodeBaseline{"a": {Responds: true, Running: true, OldEngine: true}}}
	r := Compute(Update{Old: d, Want: d, Recorded: recorded, Tolerate: TolerateAll}, Observation{})
	if len(r.Errors) > 0 || len(r.OnApply.Errors) != 1 {
		t.Errorf("errors: %v; on apply: %v", r.Errors, r.OnApply.Errors)
	}
}

func TestLevelOperations(t *testing.T) {
	const floor = formatlevel.Floor
	current, previous := build.Current.String(), build.Previous.String()
	for name, tc := range map[string]struct {
		agent           agentapi.Agent
		level           uint64
		to              string
		keep            bool
		upgrades, raise bool
	}{
		"from the previous release":   {agent: previousAgent, level: floor, to: current, raise: formatlevel.Latest > floor},
		"a kept level at the floor":   {agent: previousAgent, level: floor, to: current, keep: true},
		"a kept level below it":       {agent: previousAgent, level: floor - 1, to: current, keep: true, upgrades: true},
		"an unrecorded level":         {to: current, upgrades: true, raise: formatlevel.Latest > floor},
		"to the previous release":     {agent: olderAgent, level: floor - 1, to: previous, raise: true},
		"which keeps a level":         {agent: olderAgent, level: floor - 1, to: previous, keep: true},
		"a downgrade":                 {agent: clustertest.CurrentAgent(), level: floor, to: previous},
		"a release that is not known": {agent: clustertest.CurrentAgent(), level: floor, to: "9.0.0", raise: true},
	} {
		d := clustertest.ThreeNodes()
		d.KeepLevel = tc.keep
		seen := converged(t, d)
		for _, node := range d.Names() {
			seen.change(node, func(st *agentapi.Status) {
				st.Agent, st.Engine.State, st.Stores[0].Level = tc.agent, agentapi.EngineStopped, tc.level
			})
		}
		b := Baseline{Binary: "new", BinaryVersion: tc.to, LevelRaised: true}.Next("an id", d, seen)
		ops := For("an id", d, d, stored(t, b))
		upgrades, raise := len(ops.Of(KindUpgradeData)) > 0, len(ops.Of(KindRaiseLevel)) > 0
		if upgrades != tc.upgrades || raise != tc.raise {
			t.Errorf("%s: got %q", name, ops.Lines())
		}
	}
}
