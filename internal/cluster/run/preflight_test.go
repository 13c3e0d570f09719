// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run_test

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
)

// TestPlanAfterPartialDestroy checks that a new cluster does not reuse the ID of a partially destroyed one at the same
// location.
func TestPlanAfterPartialDestroy(t *testing.T) {
	d := clustertest.ThreeNodes()
	for name, tc := range map[string]struct {
		place *clustertest.Platform
		own   bool
	}{
		"its own":             {place: &clustertest.Platform{Name: "orders", ID: "an id", Exists: true, Owner: &platform.Ownership{Unfinished: true}}, own: true},
		"partially destroyed": {place: &clustertest.Platform{Name: "orders", ID: "an id"}},
		"free":                {place: &clustertest.Platform{}},
	} {
		if found := run.Preflight(t.Context(), tc.place, d, "/holdfast"); found.Refused != nil {
			t.Errorf("%s: %v", name, found.Refused)
		}
		if id := tc.place.Requested.ID; id == "" || (id == "an id") != tc.own {
			t.Errorf("%s: the preflight used the ID %q", name, id)
		}
	}
}
