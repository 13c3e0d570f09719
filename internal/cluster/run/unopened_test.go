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
		hold    *platform.Ownership
		pending map[string]bool
		want    bool
	}{
		"the first hold":                     {hold: first, want: true},
		"the first hold and a closed server": {hold: first, pending: map[string]bool{"a": true}, want: true},
		"the first hold and an open server":  {hold: first, pending: map[string]bool{"a": true, "b": false}},
		"a changed hold":                     {hold: changed},
		"a changed hold and a silent server": {hold: changed, pending: map[string]bool{"a": true, "b": true}},
		"closed servers without a majority":  {hold: changed, pending: map[string]bool{"a": true, "b": true, "c": true}},
		"a finished creation":                {hold: &platform.Ownership{OwnerID: "w"}, pending: map[string]bool{"a": true}},
		"no owner and no certain loss":       {hold: &platform.Ownership{Unfinished: true}},
		"no hold":                            {},
	} {
		t.Run(name, func(t *testing.T) {
			p := &clustertest.Platform{Machines: clustertest.Machines(clustertest.ThreeNodes()), Agents: map[string]*clustertest.Agent{}}
			for node, pending := range tc.pending {
				engine := agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{SetupPending: pending}}
				p.Agents[node] = &clustertest.Agent{State: agentapi.Status{Engine: engine}}
			}
			p.Serve(t)
			if got := Unopened(t.Context(), p, "an id", tc.hold); got != tc.want {
				t.Errorf("got %t", got)
			}
		})
	}
}
