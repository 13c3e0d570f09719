// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// TestDescribe checks that an import reconstructs the configuration that created the cluster, even if some nodes are
// unreachable.
func TestDescribe(t *testing.T) {
	d := clustertest.ThreeNodes()
	d.Nodes["d"] = spec.Node{Voter: false, LogStore: d.Nodes["a"].LogStore}
	for name := range d.Nodes {
		clustertest.SetNode(&d, name, func(n *spec.Node) { n.Stores = make([]platform.Device, 2) })
	}
	d.Stores = append(d.Stores, spec.Store{SizeGB: 3, FileSystem: spec.XFS, Attrs: []string{"ssd"}})
	d.FailoverMode, d.Log, d.SideDiskGB = options.AmongStores, agentapi.Log{Level: "warn", Buffering: new(agentapi.DefaultBuffering)}, 30
	d.ServerRules.RejoinAfterLeave = true
	clustertest.SetNode(&d, "c", func(n *spec.Node) { n.LogStore.Backend = "boltdb" })
	want := d
	want.Location, want.Binary, want.Settings = spec.Location{}, "", nil

	for name, silent := range map[string][]string{"all respond": nil, "one is unreachable": {"a"}, "only one responds": {"a", "b", "d"}} {
		t.Run(name, func(t *testing.T) {
			nodes := observe.Nodes{}
			for _, n := range d.Names() {
				nodes[n] = observe.Node{Name: n, Status: clustertest.ConvergedStatus(t, d, n)}
			}
			want := want
			for _, n := range silent {
				nodes[n] = observe.Node{Name: n, Err: errors.New("nobody there")}
			}
			if len(silent) == 3 { // the backends of the unreachable nodes are unknown
				want.Nodes = map[string]spec.Node{}
				for n, node := range d.Nodes {
					want.Nodes[n] = spec.Node{Voter: node.Voter, LogStore: d.Nodes["c"].LogStore, Stores: node.Stores}
				}
			}
			got, err := Describe(d.Name, clustertest.Machines(d), nodes)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}

	_, err := Describe(d.Name, clustertest.Machines(d), observe.Nodes{"a": {Name: "a", Err: errors.New("nobody there")}, "b": {Name: "b"}})
	if err == nil || !strings.Contains(err.Error(), "node a: nobody there") || !strings.Contains(err.Error(), "node b: its agent has no spec") {
		t.Error(err)
	}
}
