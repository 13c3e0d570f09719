// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A log that an override keeps in another backend is reported. Neither the plan nor the apply tries to convert it.
func TestForcedBackend(t *testing.T) {
	d := clustertest.ThreeNodes()
	for _, forced := range []bool{false, true} {
		st := agentapi.Status{Stores: []agentapi.StoreStatus{{Backend: "boltdb"}},
			Engine: agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Stores: []api.Store{{EffectiveBackend: "boltdb"}}}}}
		if forced {
			st.Engine.Overridden = []agentapi.Override{{Attribute: "raft_logstore.backend", Actual: "boltdb", Wanted: "wal"}}
			st.Problems = []agentapi.Problem{{Kind: string(health.Overridden), What: "/x overrides it", Why: "both values", Next: "Remove it.", Beside: true}}
		}
		nodes := observe.Nodes{"a": {Name: "a", Status: st}}
		b := Baseline{}.Next("an id", d, Observation{Nodes: nodes})
		planned, applied := b.Nodes["a"].restart(d, "a", nil, false).Convert != "", Nodes(d, nodes)[0].Convert != ""
		if planned == forced || applied == forced {
			t.Errorf("with an override: %v; the plan converts: %v; the apply converts: %v", forced, planned, applied)
		}
		p := b.Overrides()
		if (p != nil) != forced || (forced && !strings.Contains(p.Why, "node a: /x overrides it: both values. Remove it.")) {
			t.Errorf("with an override: %v; the report is %v", forced, p)
		}
		for reason, fails := range map[string]bool{"raft_logstore.backend": forced, reasonBinary: false} {
			if p := (Operations{{Kind: KindRestart, Node: "a", Reasons: []string{reason}}}).Defeated(nodes); (p != nil) != fails {
				t.Errorf("with an override: %v; after a restart for %s: %v", forced, reason, p)
			}
		}
		if p := b.Next("an id", d, Observation{}).Overrides(); p != nil {
			t.Errorf("a silent node is reported: %v", p)
		}
	}
}
