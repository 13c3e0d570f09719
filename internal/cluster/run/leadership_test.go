// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

func TestSuccessor(t *testing.T) {
	servers := []api.RaftServer{
		{ID: "a.1", Node: "a", Voter: true, Leader: true},
		{ID: "old.1", Node: "old", Voter: true},
		{ID: "b.1", Node: "b"},
		{ID: "c.1", Node: "c", Voter: true},
		{ID: "d.1", Node: "d", Voter: true},
	}
	lagging := []health.Finding{{Node: "c", Kind: health.Lagging}}
	for name, tc := range map[string]struct {
		verdict health.Verdict
		want    string
	}{
		"the first ready voter":       {health.Verdict{Ready: []string{"b", "c", "d"}}, "c.1"},
		"another one is not observed": {health.Verdict{Ready: []string{"b", "d"}}, "d.1"},
		"another one has a finding":   {health.Verdict{Ready: []string{"c", "d"}, Findings: lagging}, "d.1"},
		"another one leaves":          {health.Verdict{Ready: []string{"d", "old"}}, "d.1"},
		"all voters leave":            {health.Verdict{Ready: []string{"b", "old"}}, "old.1"},
		"only a non-voter is ready":   {health.Verdict{Ready: []string{"b"}}, ""},
	} {
		got, err := successor(servers, tc.verdict, []string{"old"})
		if got != tc.want || (err != nil) != (tc.want == "") {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, tc.want)
		}
	}
}
