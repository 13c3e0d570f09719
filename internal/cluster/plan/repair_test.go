// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// TestMayRepair checks that a store is replaced only if the other servers are a majority with all the data, only one at
// a time, and never while it serves.
func TestMayRepair(t *testing.T) {
	gives := func(names ...string) func(*spec.Cluster) {
		return func(d *spec.Cluster) {
			for _, name := range names {
				clustertest.SetNode(d, name, func(n *spec.Node) { n.ReplaceStore = "store " + name })
			}
		}
	}
	for name, tc := range map[string]struct {
		want  func(*spec.Cluster)
		nodes string // in the format of TestRestarts
		why   string // empty if the repair is allowed
	}{
		"no store is replaced":  {want: func(*spec.Cluster) {}},
		"one that does not run": {want: gives("b"), nodes: "a leader\nb down\nc"},
		"one that runs":         {want: gives("b"), why: "the engine of b is running"},
		"two in one apply":      {want: gives("b", "c"), nodes: "a leader\nb down\nc down", why: "the stores of b, c would be replaced in one apply"},
		"another is down":       {want: gives("b"), nodes: "a leader\nb down\nc down", why: "node c: the engine is not running"},
		"another lags":          {want: gives("b"), nodes: "a leader applied=9000 commit=9000\nb down\nc applied=10", why: "node c: the server lags in partition default: it is 8990 entries behind"},
		"one of two": {want: func(d *spec.Cluster) { gives("b")(d); delete(d.Nodes, "c") },
			nodes: "a leader\nb down", why: "without b the other servers are not a majority"},
		"a non-voter with a single voter": {want: func(d *spec.Cluster) {
			gives("b")(d)
			clustertest.SetNode(d, "b", func(n *spec.Node) { n.Voter = false })
			delete(d.Nodes, "c")
		}, nodes: "a leader\nb down nonvoter"},
	} {
		t.Run(name, func(t *testing.T) {
			d := clustertest.ThreeNodes()
			tc.want(&d)
			seen := observe.Nodes{}
			for _, name := range d.Names() {
				seen[name] = observe.Node{Name: name, Status: agentapi.Status{Stores: []agentapi.StoreStatus{{ID: "store " + name}}}}
			}
			nodes := parseNodes(t, cmp.Or(tc.nodes, "a leader\nb\nc"))
			p := MayRepair(d, Repairs(d, seen), nodes)
			switch {
			case p == nil && tc.why != "":
				t.Errorf("got no refusal, want %s", tc.why)
			case p != nil && (tc.why == "" || !strings.Contains(p.Why, tc.why) || p.Next == ""):
				t.Errorf("%+v, want %q", p, tc.why)
			}
		})
	}
}

// TestRepairOnce checks that replace_store has no further effect after the replacement, because the new store has
// another ID.
func TestRepairOnce(t *testing.T) {
	old, want := clustertest.ThreeNodes(), clustertest.ThreeNodes()
	clustertest.SetNode(&want, "b", func(n *spec.Node) { n.ReplaceStore = "old" })
	nodes := observe.Nodes{"b": {Name: "b", Status: agentapi.Status{Stores: []agentapi.StoreStatus{{ID: "old"}}}}}
	steps := func(old spec.Cluster) []string {
		return For("an id", old, want, Baseline{LevelRaised: true}.Next("an id", old, Observation{Nodes: nodes})).Of(KindReplaceStore).Lines()
	}
	if got := steps(old); !slices.Equal(got, []string{Replaces("b").String()}) || !slices.Equal(Repairs(want, nodes), []string{"b"}) {
		t.Errorf("the steps are %v", got)
	}
	if all := RepairNotice(old, want, nodes); len(all) > 0 {
		t.Errorf("unexpected warnings: %v", all)
	}
	nodes["b"].Status.Stores[0].ID = "new"
	if got := steps(want); len(got) > 0 || len(Repairs(want, nodes)) > 0 || len(RepairNotice(want, want, nodes)) > 0 {
		t.Errorf("the replacement is repeated: %v", got)
	}
	if all := RepairNotice(old, want, nodes); len(all) != 1 || all[0].What != "The store does not exist" {
		t.Errorf("warnings for a mistyped ID: %v", all)
	}
}

// TestReplaceStoreWithMachine replaces the machine and the disk of a server that still responded during the refresh.
func TestReplaceStoreWithMachine(t *testing.T) {
	on := func(instance, replaceStore string) spec.Cluster {
		d := clustertest.OnMachines()
		m := d.Location.Machines["b"]
		m.InstanceID = instance
		d.Location.Machines["b"] = m
		clustertest.SetNode(&d, "b", func(n *spec.Node) { n.ReplaceStore = replaceStore })
		return d
	}
	refreshed := Baseline{Nodes: map[string]NodeBaseline{"b": {Responds: true, Running: true, StoreIDs: []string{"its store"}}}}
	for name, tc := range map[string]struct {
		want     spec.Cluster
		replaces []string
	}{
		"a new machine and a new value":   {on("i-2", "second"), []string{"b"}},
		"a new machine and the old value": {on("i-2", "first"), nil},
		"the old machine and a new value": {on("i-1", "second"), nil},
	} {
		if got := For("an id", on("i-1", "first"), tc.want, refreshed).Of(KindReplaceStore).Nodes(); !slices.Equal(got, tc.replaces) {
			t.Errorf("%s: the stores of %v are replaced, want %v", name, got, tc.replaces)
		}
	}
}
