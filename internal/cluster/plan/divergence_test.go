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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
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

func TestServerWithLostWritesIsNotErased(t *testing.T) {
	lost := api.LostWrites{Server: "c", FirstIndex: 7, LastIndex: 9, Leader: "a", Term: 3}
	problem := api.Problem{Kind: string(health.Diverged), What: health.LostWritesOf("default", lost).Summary}
	for _, stopped := range []bool{false, true} {
		nodes := observe.Nodes{}
		for name, state := range map[string]string{"a": "Leader", "b": "Follower", "c": "Shutdown"} {
			hash := &api.StateHash{Diverged: []string{"c"}, Quarantined: name == "c", LostWrites: []api.LostWrites{lost}}
			p := api.Partition{Name: "default", State: state, Leader: "a", StateHash: hash}
			stores := &api.NodeStores{Problems: []api.Problem{problem}, Stores: []api.Store{{Partitions: []api.Partition{p}}}}
			engine := agentapi.Engine{State: agentapi.EngineRunning, Stores: stores}
			if stopped && name == "c" {
				engine = agentapi.Engine{State: agentapi.EngineStopped}
			}
			nodes[name] = observe.Node{Name: name, Status: agentapi.Status{Engine: engine}}
		}
		found := slices.DeleteFunc(nodes.Health().Findings, func(f health.Finding) bool { return f.Kind == health.EngineStopped })
		if len(found) != 1 || found[0].Kind != health.LostWrites || found[0].Node != "c" {
			t.Errorf("stopped %t: findings %v", stopped, found)
		}
		want := clustertest.ThreeNodes()
		if why := MayRemove(Nodes(want, nodes), "c", []string{"c"}); !strings.Contains(why, "A removal would erase them") {
			t.Errorf("stopped %t: removing the node: %q", stopped, why)
		}
		if refusal := MayRepair(want, []string{"c"}, Nodes(want, nodes)); refusal != nil {
			t.Errorf("stopped %t: renaming its store: %v", stopped, refusal)
		}
	}
}
