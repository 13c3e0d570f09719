// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestReportable(t *testing.T) {
	for name, tc := range map[string]struct {
		problem       agentapi.Problem
		first, second []api.Problem
	}{
		"advice": {problem: agentapi.Problem{What: "slow", Beside: true}},
		"a finding": {
			problem: agentapi.Problem{What: "short", Why: "30 s", Next: "Raise it.", Beside: true, Kind: "io_timeout"},
			first:   []api.Problem{{What: "short", Why: "30 s", Next: "Raise it", Kind: "io_timeout"}},
			second:  []api.Problem{{What: "short", Why: "30 s", Next: "Raise it", Kind: "io_timeout"}},
		},
		"one slow read": {
			problem: agentapi.Problem{What: "hung", Beside: true, Passing: true, Kind: "boot_disk_hung"},
			second:  []api.Problem{{What: "hung", Kind: "boot_disk_hung"}},
		},
		"the output of a step": {
			problem: agentapi.Problem{What: "failed", Why: "password", Beside: true, Failed: true, Sensitive: true},
			second:  []api.Problem{{What: "failed", Why: "the host agent's log has the cause"}},
		},
	} {
		current := []agentapi.Problem{tc.problem}
		got := [][]api.Problem{reportable(current, nil), reportable(current, current)}
		if diff := cmp.Diff([][]api.Problem{tc.first, tc.second}, got, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// Findings that an engine refuses are a problem for as long as that engine runs and there are any.
func TestRefusedFindingsAreAProblem(t *testing.T) {
	refuses := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "Permission denied", http.StatusForbidden) }))
	defer refuses.Close()
	a := newAgent(Options{Dir: t.TempDir(), Logger: hclog.NewNullLogger()})
	engine := agentapi.Engine{PID: 7, HTTPAddress: refuses.Listener.Addr().String()}

	a.report(t.Context(), engine, []api.Problem{{What: "short"}})
	if got := a.deliveryProblems(engine); len(got) != 1 || isAdvice(got[0]) {
		t.Errorf("after a refusal: %+v", got)
	}
	if got := a.deliveryProblems(agentapi.Engine{PID: 8}); got != nil {
		t.Errorf("of the next engine: %+v", got)
	}
	a.report(t.Context(), engine, nil)
	if got := a.deliveryProblems(engine); got != nil {
		t.Errorf("without findings: %+v", got)
	}
}
