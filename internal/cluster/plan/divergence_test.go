// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
)

func TestQuarantinedServer(t *testing.T) {
	nodes := observe.Nodes{}
	for name, state := range map[string]string{"a": "Leader", "b": "Follower", "c": "Shutdown"} {
		p := api.Partition{Name: "default", State: state, Leader: "a", StateHash: &api.StateHash{Diverged: []string{"c"}, Quarantined: name == "c"}}
		stores := &api.NodeStores{Stores: []api.Store{{ID: "store-" + name, Partitions: []api.Partition{p}}}}
		nodes[name] = observe.Node{Name: name, Status: agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning, Stores: stores}}}
	}
	if got := HealthWarnings(nodes.Health()); len(got) != 2 || !strings.Contains(got[0].Next, `replace_store = "store-c"`) {
		t.Errorf("warnings: %+v", got)
	}
	if got := nodes.Health().Ready; !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("ready nodes: %v", got)
	}
	want := clustertest.ThreeNodes()
	if why := MayStop(Nodes(want, nodes), "b"); !strings.HasPrefix(why, "node c: the server is quarantined") {
		t.Errorf("stopping a healthy voter: %q", why)
	}
	if refusal := MayRepair(want, []string{"c"}, Nodes(want, nodes)); refusal != nil {
		t.Errorf("replacing the quarantined store: %v", refusal)
	}
}
