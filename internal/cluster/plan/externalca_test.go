// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A cluster can move to an external CA, and from there only to another one.
func TestExternalCAChanges(t *testing.T) {
	with := func(ca string) spec.Cluster {
		d := clustertest.OnMachines()
		d.TLS.ExternalCA = ca
		return d
	}
	for _, tc := range []struct {
		from, to string
		refused  bool
	}{{"", "1", false}, {"1", "2", false}, {"1", "", true}} {
		old := with(tc.from)
		if got := Refusals(old, with(tc.to), asKnown(old)); len(got) > 0 != tc.refused {
			t.Errorf("%q → %q: %+v", tc.from, tc.to, got)
		}
	}
}
