// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// TestUpdateNeedsNodes checks that an update asks for the agents' status whenever its errors depend on it.
func TestUpdateNeedsNodes(t *testing.T) {
	failing := observe.Node{Name: "b", Status: agentapi.Status{Stores: []agentapi.StoreStatus{{ID: "old"}},
		Engine: agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Node: "b",
			Stores: []api.Store{{Path: "/data", Failover: api.Failover{Active: api.Secondary, PrimaryError: "input/output error"}}}}}}}
	for name, tc := range map[string]struct {
		change  func(*spec.Cluster)
		refused []string
	}{
		"no change":    {change: func(*spec.Cluster) {}},
		"a conversion": {func(d *spec.Cluster) { clustertest.SetBackend(d, "boltdb") }, []string{"raft_logstore.backend"}},
		"a repair": {func(d *spec.Cluster) { clustertest.SetNode(d, "b", func(n *spec.Node) { n.ReplaceStore = "old" }) },
			[]string{"nodes.b.replace_store"}},
	} {
		u := Update{Old: clustertest.ThreeNodes(), Want: clustertest.ThreeNodes(), Known: asKnown(clustertest.ThreeNodes())}
		tc.change(&u.Want)
		if got := u.Errors(); len(got) > 0 || u.ErrorsNeedNodes() != (tc.refused != nil) {
			t.Errorf("%s, without a status: errors %v, needs the status: %t", name, got, u.ErrorsNeedNodes())
		}
		if diff := cmp.Diff(Notices(u.Old, u.Want, u.Known, nil), u.Warnings(nil)); diff != "" {
			t.Errorf("%s, warnings without a status: %s", name, diff)
		}
		u.Nodes = observe.Nodes{"b": failing}
		var got []string
		for _, p := range u.Errors() {
			got = append(got, p.Field)
		}
		if diff := cmp.Diff(tc.refused, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
