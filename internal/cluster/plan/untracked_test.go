// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
)

func TestUntrackedMember(t *testing.T) {
	drift := []agentapi.Change{{Attribute: "servers.d.voter", From: "true"}}
	for name, tc := range map[string]struct {
		members             []string
		configured, refused bool
	}{
		"a killed apply is reverted": {members: []string{"a", "d"}, refused: true},
		"it is resumed":              {members: []string{"a", "d"}, configured: true},
		"the server has left":        {members: []string{"a"}},
	} {
		u := Update{Old: clustertest.OnMachines(), Want: clustertest.OnMachines()}
		u.Recorded = &Baseline{Nodes: map[string]NodeBaseline{"a": {Responds: true, Drift: drift}}}
		if tc.configured {
			u.Want.Nodes["d"] = u.Want.Nodes["a"]
		}
		if got := u.Refusals(Observation{Members: tc.members}).Errors; (len(got) > 0) != tc.refused {
			t.Errorf("%s: %v", name, got)
		}
	}
}
