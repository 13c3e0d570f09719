// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"errors"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
)

// Each case fails if withFirstCauses returns its argument, or if firstProblem starts at the end.
func TestFirstCauseComesFirst(t *testing.T) {
	step := agentapi.Problem{What: "a step has failed", Why: "the real cause"}
	consequence := agentapi.Problem{What: "the engine is not running", Why: "no binary"}
	retried := agentapi.Problem{What: "the engine cannot be started", Why: "no unit", Passing: true}
	unrelated := agentapi.Problem{What: "backups share a disk", Why: "one device", Beside: true}
	refused := errors.New("start engine: refused")
	for name, tc := range map[string]struct {
		problems []agentapi.Problem
		failure  error
		// want is in the first line, and occurs once.
		want string
	}{
		"no problem":            {nil, refused, "start engine: refused"},
		"an unrelated problem":  {[]agentapi.Problem{unrelated}, refused, "start engine: refused"},
		"a cause and an effect": {[]agentapi.Problem{unrelated, step, consequence}, refused, step.Why},
		"a lasting cause wins":  {[]agentapi.Problem{retried, step}, refused, step.Why},
		"reported already":      {[]agentapi.Problem{step}, problemError("a", step), step.Why},
	} {
		d := clustertest.OnMachines()
		p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": {State: agentapi.Status{Problems: tc.problems}}}}
		p.Serve(t)
		w := &Apply{Platform: p, Want: d, Step: t.Logf, made: clustertest.Machines(d)}
		err := w.withFirstCauses(t.Context(), tc.failure)
		first, _, _ := strings.Cut(err.Error(), "\n")
		if !strings.Contains(first, tc.want) || strings.Count(err.Error(), tc.want) != 1 || !errors.Is(err, tc.failure) {
			t.Errorf("%s: got %q, want %q first", name, err, tc.want)
		}
	}
}

func TestWorkBesideRunningEngine(t *testing.T) {
	const cause = "exit status 100"
	for _, due := range [][]agentapi.Operation{nil, {{Part: agentapi.PartProvision, Text: "run step packages"}}} {
		a := &clustertest.Agent{Due: due, State: agentapi.Status{Problems: []agentapi.Problem{{What: "a step has failed", Why: cause}}}}
		p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": a}}
		p.Serve(t)
		w := &Apply{Platform: p, Want: clustertest.OnMachines(), Step: t.Logf}
		err := w.checkHostWork(t.Context())
		if reported := err != nil && strings.Contains(err.Error(), cause); reported != (due != nil) {
			t.Errorf("with the pending operations %v: got %v", due, err)
		}
	}
}
