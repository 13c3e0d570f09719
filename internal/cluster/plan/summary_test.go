// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestSummary(t *testing.T) {
	ops := PlatformOperations(spec.Location{Project: "p", Cluster: "t"}, platform.Pending{
		"a": {{Text: "attach disk t-a (t-a-side in east-a)", Machine: "t-a"}, {Text: "stop machine t-a", Impact: platform.Stops}},
		"b": {{Text: "attach disk t-b (t-b-side in east-a)", Machine: "t-b"}, {Text: "delete machine t-b", Impact: platform.Replaces}},
	}).With(StartsEngine("d"), StartsEngine("c"), RaisesLevel("default"), Leaves("e", false), Leaves("web", true))
	want := []string{
		"node e: leave the cluster, and delete the disks (cannot be undone)",
		"node b: gce: delete machine t-b",
		"allow new formats in the partition default, if all engines support them (cannot be undone)",
		"node web: leave the cluster",
		"node a: gce: stop machine t-a",
		"nodes c, d: start engine",
		"nodes a, b: gce: attach disk t-* (t-*-side in east-a)",
	}
	if diff := cmp.Diff(want, ops.Summary()); diff != "" {
		t.Error(diff)
	}
}

func TestPoliciesSeeEachDestructiveStep(t *testing.T) {
	ops := Operations{StartsEngine("a"), StartsEngine("b"), Leaves("d", false), Leaves("e", false)}
	want := []string{
		"node d: leave the cluster, and delete the disks (cannot be undone)",
		"node e: leave the cluster, and delete the disks (cannot be undone)",
		"nodes a, b: start engine",
	}
	if diff := cmp.Diff(want, ops.ForPolicies()); diff != "" {
		t.Error(diff)
	}
}

func TestOnlyDestructiveStepsWarn(t *testing.T) {
	three := clustertest.ThreeNodes()
	cloud := onSSDs("abc", "")
	cloud.Nodes["web"] = spec.Node{Client: true}
	harmless := Operations{reboots("a"), Restart{Node: "a"}.Operation(), Joins(three, "b"), Provisions("c"), Leaves("web", true)}
	if got := harmless.Warnings(three); len(got) > 0 {
		t.Errorf("unexpected warnings: %v", got)
	}
	step := disk.Step{Do: disk.Wipe, Signature: &disk.Signature{Type: "ext4"}}
	wipe := hostOperation("a", agentapi.Operation{Part: agentapi.PartDisks, Text: step.String()})
	for _, o := range (Operations{wipe, Leaves("d", false), Replaces("a"), RaisesLevel("default"), removes(cloud, three, "web")}) {
		got := harmless.With(o).Warnings(three)
		if len(got) != 1 || got[0].Why != "Review these steps:\n  "+o.String() {
			t.Errorf("%s: %v", o, got)
		}
	}
}

func TestOutageWarning(t *testing.T) {
	two := clustertest.ThreeNodes()
	clustertest.SetNode(&two, "c", func(n *spec.Node) { n.Voter = false })
	got := Operations{reboots("a"), Restart{Node: "b"}.Operation(), reboots("c")}.Warnings(two)
	if len(got) != 1 || !strings.Contains(got[0].Why, "unavailable while a or b is down") {
		t.Errorf("warnings: %v", got)
	}
}
