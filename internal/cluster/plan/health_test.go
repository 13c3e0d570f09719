// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestHealthWarnings(t *testing.T) {
	v := health.Verdict{Ready: []string{"a"}, Findings: []health.Finding{
		{Kind: health.CutOff, Node: "b", Summary: "no contact", Remedy: "Check the network."},
		{Kind: health.CutOff, Node: "c", Summary: "no contact", Remedy: "Check the network."},
		{Kind: health.EngineStopped, Node: "d", Summary: "not running"},
		{Kind: health.Other, Node: "a", Summary: "full", Remedy: "Grow it."},
		{Kind: health.Other, Node: "b", Summary: "busy", Detail: "9 clients", Remedy: "Raise the limit."},
		{Kind: health.Placement, Severity: health.Notice, Node: "a", Summary: "one zone"},
	}}
	want := []problem.Error{
		{What: health.CutOff.Title(), Why: "node b: no contact\nnode c: no contact", Next: "Check the network."},
		{What: health.Other.Title(), Why: "node a: full. Grow it.\nnode b: busy: 9 clients. Raise the limit."},
	}
	if diff := cmp.Diff(want, HealthWarnings(v)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if got := Unrepairable(v, []string{"a", "b", "c", "d"}); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("unrepairable nodes: %v", got)
	}
}
