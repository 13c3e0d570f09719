// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// TestUnopened: only positive evidence makes a cluster safe to delete. Servers that are not listed do not respond.
func TestUnopened(t *testing.T) {
	first := &platform.Ownership{OwnerID: "w", Unfinished: true}
	changed := &platform.Ownership{OwnerID: "w", Unfinished: true, Revision: 1}
	for name, tc := range map[string]struct {
		ownership *platform.Ownership
		pending   map[string]bool
		want      bool
	}{
		"the first record":                     {ownership: first, want: true},
		"the first record and a closed server": {ownership: first, pending: map[string]bool{"a": true}, want: true},
		"the first record and an open server":  {ownership: first, pending: map[string]bool{"a": true, "b": false}},
		"a changed record":                     {ownership: changed},
		"a changed record and a silent server": {ownership: changed, pending: map[string]bool{"a": true, "b": true}},
		"closed servers without a majority":    {ownership: changed, pending: map[string]bool{"a": true, "b": true, "c": true}},
		"a finished creation":                  {ownership: &platform.Ownership{OwnerID: "w"}, pending: map[string]bool{"a": true}},
		"no owner and no certain loss":         {ownership: &platform.Ownership{Unfinished: true}},
		"no record":                            {},
	} {
		t.Run(name, func(t *testing.T) {
			p := &clustertest.Platform{Machines: clustertest.Machines(clustertest.ThreeNodes()), Agents: map[string]*clustertest.Agent{}}
			for node, pending := range tc.pending {
				engine := agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{SetupPending: pending}}
				p.Agents[node] = &clustertest.Agent{State: agentapi.Status{Engine: engine}}
			}
			p.Serve(t)
			if got := Unopened(t.Context(), p, "an id", tc.ownership); got != tc.want {
				t.Errorf("got %t", got)
			}
		})
	}
}
