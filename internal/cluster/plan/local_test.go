// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// onSSDs returns a cluster with one node per letter in nodes. The nodes in local keep their data on local SSDs.
func onSSDs(nodes, local string) spec.Cluster {
	d := clustertest.ThreeNodes()
	d.Cloud = &machines.Cluster{Nodes: map[string]machines.Node{}}
	node := d.Nodes["a"]
	d.Nodes = map[string]spec.Node{}
	for name := range strings.SplitSeq(nodes, "") {
		d.Nodes[name] = node
		if strings.Contains(local, name) {
			d.Cloud.Nodes[name] = machines.Node{DataDisk: machines.LocalSSD}
		}
	}
	return d
}

// TestAnotherDataDisk checks that data moves to or from a local SSD only for one node per apply, and only while all
// other nodes are running.
func TestAnotherDataDisk(t *testing.T) {
	for name, tc := range map[string]struct {
		from, to string // nodes on local SSDs before and after
		nodes    string // all nodes; "abc" by default
		now      func(map[string]Known)
		refused  string
		notice   string // expected warning, if the plan is not refused
	}{
		"nothing":                      {from: "c", to: "c"},
		"to a local SSD":               {to: "c", notice: "The data of c is lost when its machine stops"},
		"back":                         {from: "c"},
		"two in one apply":             {nodes: "abcde", to: "de", refused: "the data disks of d, e would be replaced in one apply"},
		"one for another":              {from: "b", to: "c", refused: "the data disks of b, c would be replaced in one apply"},
		"another is down":              {to: "c", now: down("a"), refused: "the engine of a is not running"},
		"the node itself is down":      {to: "c", now: down("c"), notice: "The data of c is lost when its machine stops"},
		"no majority without the node": {nodes: "ab", from: "b", refused: "without b the other servers are not a majority"},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.nodes == "" {
				tc.nodes = "abc"
			}
			old, want := onSSDs(tc.nodes, tc.from), onSSDs(tc.nodes, tc.to)
			known := asKnown(old)
			if tc.now != nil {
				tc.now(known)
			}
			says := func(all []problem.Error, what, text string) {
				t.Helper()
				i := slices.IndexFunc(all, func(p problem.Error) bool { return p.What == what })
				if (i >= 0) != (text != "") || i >= 0 && !strings.Contains(all[i].Why, text) {
					t.Errorf("want %q of %q, got %+v", text, what, all)
				}
			}
			refusals := Refusals(old, want, known)
			says(refusals, "This data disk cannot be replaced now", tc.refused)
			if len(refusals) == 0 {
				says(Notices(old, want, nil, nil), Local(onSSDs("abc", "c")).What, tc.notice)
			}
		})
	}
}

// TestDataOnLocalSSDs checks that a plan warns about local SSDs only when the cluster is created or a node joins.
func TestDataOnLocalSSDs(t *testing.T) {
	if p := Local(onSSDs("abc", "")); p != nil {
		t.Errorf("%+v", p)
	}
	const b = "The data of b is lost when its machine stops, and is then copied from the other servers: it rejoins automatically"
	if p := Local(onSSDs("abc", "b")); p == nil || p.Why != b || p.Next == "" {
		t.Errorf("%+v", p)
	}
	if p := localNotice(onSSDs("abc", "c"), onSSDs("abcde", "cde")); p == nil || !strings.HasPrefix(p.Why, "The data of d, e is lost when their machines stop") {
		t.Errorf("%+v", p)
	}
}
