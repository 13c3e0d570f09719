// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health/healthtest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestUpdateNeedsNodes checks that an update asks for the agents' status whenever its errors depend on it.
func TestUpdateNeedsNodes(t *testing.T) {
	failing := observe.Node{Name: "b", Status: agentapi.Status{Stores: []agentapi.StoreStatus{{ID: "old"}},
		Engine: agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Node: "b",
			Stores: healthtest.Judged(api.Store{Path: "/data", Failover: api.Failover{Active: api.Secondary, PrimaryError: "input/output error"}})}}}}
	for name, tc := range map[string]struct {
		change  func(*spec.Cluster)
		refused []string
	}{
		"no change":    {change: func(*spec.Cluster) {}},
		"a conversion": {func(d *spec.Cluster) { clustertest.SetBackend(d, "boltdb") }, []string{"raft_logstore.backend"}},
		"a repair": {func(d *spec.Cluster) { clustertest.SetNode(d, "b", func(n *spec.Node) { n.ReplaceStore = "old" }) },
			[]string{"nodes.b.replace_store"}},
	} {
		u := Update{Old: clustertest.ThreeNodes(), Want: clustertest.ThreeNodes(), Known: asKnown(clustertest.ThreeNodes()), Recorded: &Baseline{}}
		tc.change(&u.Want)
		blind := Compute(u, Observation{})
		if len(blind.Errors) > 0 || u.NeedsNodes() != (tc.refused != nil) {
			t.Errorf("%s, without a status: errors %v, needs the status: %t", name, blind.Errors, u.NeedsNodes())
		}
		if diff := cmp.Diff(Notices(u.Old, u.Want, nil, nil), blind.Warnings); diff != "" {
			t.Errorf("%s, warnings without a status: %s", name, diff)
		}
		var got []string
		for _, p := range Compute(u, Observation{Nodes: observe.Nodes{"b": failing}}).Errors {
			got = append(got, p.Field)
		}
		if diff := cmp.Diff(tc.refused, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestComputeSeverity checks which problems are errors, depending on the inputs in which the callers differ.
func TestComputeSeverity(t *testing.T) {
	failed := Observation{PlatformErrs: []error{errors.New("a disk is unusable")}}
	unanswered := Observation{PlatformUnknown: true, Unanswered: problem.ErrNoAnswer}
	badBinary := Observation{BinaryRefused: &problem.Error{Field: "binary"}}
	obstacles := []problem.Error{{Field: "binary"}}
	for name, tc := range map[string]struct {
		u                Update
		seen             Observation
		rename           bool
		errors, warnings int
	}{
		"nothing wrong":                          {},
		"a platform error":                       {seen: failed, errors: 1},
		"a platform error while unprotecting":    {u: Update{Tolerate: ToleratePlatform}, seen: failed, warnings: 1},
		"a platform error before a destroy":      {u: Update{Tolerate: TolerateAll}, seen: failed, warnings: 1},
		"a refused binary while unprotecting":    {u: Update{Tolerate: ToleratePlatform}, seen: badBinary, errors: 1},
		"a refused binary before a destroy":      {u: Update{Tolerate: TolerateAll}, seen: badBinary, errors: 1},
		"an obstacle":                            {u: Update{Obstacles: obstacles}, errors: 1},
		"an obstacle before a destroy":           {u: Update{Obstacles: obstacles, Tolerate: TolerateAll}, warnings: 1},
		"an unsafe change is never tolerated":    {u: Update{Tolerate: TolerateAll}, rename: true, errors: 1},
		"the refresh reported a silent platform": {seen: unanswered},
	} {
		u := tc.u
		u.Old, u.Want, u.Recorded = clustertest.ThreeNodes(), clustertest.ThreeNodes(), &Baseline{LevelRaised: true}
		if tc.rename {
			u.Want.Name = "other"
		}
		r := Compute(u, tc.seen)
		errs, warnings := append(r.Errors, r.OnApply.Errors...), append(r.Warnings, r.OnApply.Warnings...)
		if len(errs) != tc.errors || len(warnings) != tc.warnings {
			t.Errorf("%s: errors %v, warnings %v", name, errs, warnings)
		}
	}
}

// TestAddedNodeIsNotUnreachable checks that a plan without a state warns only of the silent nodes that already exist.
func TestAddedNodeIsNotUnreachable(t *testing.T) {
	for node, want := range map[string]bool{"c": true, "d": false} {
		u := Update{Old: clustertest.ThreeNodes(), Want: clustertest.ThreeNodes(), Known: asKnown(clustertest.ThreeNodes())}
		u.Want.Nodes["d"] = u.Want.Nodes["a"]
		r := Compute(u, Observation{Nodes: observe.Nodes{node: {Name: node, Err: problem.ErrNoAnswer}}})
		if got := slices.ContainsFunc(r.Warnings, func(p problem.Error) bool { return p.What == "Nodes cannot be reached" }); got != want {
			t.Errorf("node %s is silent: warnings %v", node, r.Warnings)
		}
	}
}

// TestLocalDryRun checks that the agents of a local cluster are asked only about a change of the backups.
func TestLocalDryRun(t *testing.T) {
	for name, tc := range map[string]struct {
		backup           *options.Backup
		replanning, want bool
	}{
		"no change":       {},
		"new backups":     {backup: &options.Backup{Destination: "file:///backups"}, want: true},
		"the second plan": {backup: &options.Backup{Destination: "file:///backups"}, replanning: true},
	} {
		u := Update{Old: clustertest.ThreeNodes(), Want: clustertest.ThreeNodes(), Replanning: tc.replanning}
		u.Want.Backup = tc.backup
		if got := u.NeedsDryRun(); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// TestDryRunOfLargerDisks checks that an agent is asked for a larger disk only if the apply does not provide it.
func TestDryRunOfLargerDisks(t *testing.T) {
	for _, cloud := range []*machines.Cluster{nil, {}} {
		u := Update{Old: clustertest.ThreeNodes(), Want: clustertest.ThreeNodes()}
		u.Want.Cloud = cloud
		u.Want.Stores[0].SizeGB++
		u.Want.SideDiskGB++
		all := clustertest.Machines(u.Old)
		a := all["a"]
		a.Stores[0].Disk = &agentapi.Disk{}
		a.SideDisk.Disk = &agentapi.Disk{}
		all["a"] = a

		want := u.Want
		if cloud != nil {
			want = u.Old
		}
		got := u.DryRunSpecs(all)["a"]
		if got.Stores[0].Disk.MinSizeBytes != want.Stores[0].SizeGB*spec.GiB || got.SideDisk.Disk.MinSizeBytes != want.SideDiskGB*spec.GiB {
			t.Errorf("Compute Engine: %t: store %+v, side disk %+v", cloud != nil, got.Stores[0].Disk, got.SideDisk.Disk)
		}
	}
}
