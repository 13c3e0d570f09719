// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// generation returns three SSH machines with instance IDs. The nodes in moved have new addresses, and those in replaced new IDs.
func generation(moved, replaced string) spec.Cluster {
	d := clustertest.OnMachines()
	for name, m := range d.Location.Machines {
		if m.InstanceID = "old-" + name; strings.Contains(replaced, name) {
			m.InstanceID = "new-" + name
		}
		if strings.Contains(moved, name) {
			m.Address += "0"
		}
		d.Location.Machines[name] = m
	}
	return d
}

// serving returns three nodes, of which those in running have an engine that follows leader.
func serving(running, leader string) observe.Nodes {
	all := observe.Nodes{}
	for _, name := range []string{"a", "b", "c"} {
		n := observe.Node{Name: name, Err: problem.ErrAgentUnreachable}
		if strings.Contains(running, name) {
			p := api.Partition{Name: health.DefaultPartition, State: "Follower", Leader: leader}
			if name == leader {
				p.State = "Leader"
			}
			n.Err, n.Status.Engine = nil, agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Node: name, Stores: []api.Store{{Partitions: []api.Partition{p}}}}}
		}
		all[name] = n
	}
	return all
}

func TestMovesAndReplacements(t *testing.T) {
	for name, tc := range map[string]struct {
		moved, replaced, running, leader string
		blank                            bool // no machine has a record or a disk
		refused                          []string
		created, together                string
	}{
		"one moves":                        {moved: "a", running: "abc", leader: "a"},
		"two running servers move":         {moved: "ac", running: "abc", leader: "b", refused: []string{"nodes.c.cluster_address"}},
		"all move, without a leader":       {moved: "abc", running: "abc", together: "abc"},
		"all move, and none runs":          {moved: "abc", together: "abc"},
		"one is replaced":                  {replaced: "b", running: "ac", leader: "a", created: "b"},
		"all are replaced, disks are late": {moved: "abc", replaced: "abc", blank: true, created: "abc"},
		"all move to blank machines":       {moved: "abc", blank: true, refused: []string{"nodes"}},
	} {
		old := generation("", "")
		u := Update{Old: old, Want: generation(tc.moved, tc.replaced), Known: asKnown(clustertest.ThreeNodes()), Recorded: &Baseline{}}
		var seen Observation
		if u.NeedsNodes() {
			seen.Nodes = serving(tc.running, tc.leader)
		}
		if tc.blank {
			seen.Machines = map[string]platform.Machine{}
		}
		r := Compute(u, seen)
		var refused []string
		for _, p := range r.Errors {
			refused = append(refused, p.Field)
		}
		if diff := cmp.Diff(tc.refused, refused); diff != "" {
			t.Errorf("%s (-want +got): %s", name, diff)
		}
		created, together := strings.Join(r.Operations.Of(KindPlatform).Nodes(), ""), strings.Join(r.Operations.Of(KindMove).Nodes(), "")
		if created != tc.created || together != tc.together {
			t.Errorf("%s: sets up %q and moves %q together, want %q and %q", name, created, together, tc.created, tc.together)
		}
	}
}

func TestCheckFormerMachines(t *testing.T) {
	runs, gone, clone := serving("a", ""), serving("", ""), serving("a", "")
	n := clone["a"]
	n.Status.Agent.StartedAt = time.Unix(1, 0)
	clone["a"] = n
	for name, tc := range map[string]struct {
		want            spec.Cluster
		former, current observe.Nodes
		refused         bool
	}{
		"the former machine is gone":   {generation("a", "a"), gone, gone, false},
		"it still runs":                {generation("a", "a"), runs, gone, true},
		"it still runs, without an ID": {generation("a", ""), runs, gone, true},
		"it is the same machine":       {generation("a", "a"), runs, runs, false},
		"the new machine is its clone": {generation("a", "a"), runs, clone, true},
	} {
		if p := CheckFormerMachines(generation("", ""), tc.want, tc.former, tc.current); (p != nil) != tc.refused {
			t.Errorf("%s: got %v, want a refusal: %t", name, p, tc.refused)
		}
	}
}

func TestStranded(t *testing.T) {
	for _, tc := range []struct {
		leader, attribute string
		want              bool
	}{{"", ReasonAddress, true}, {"b", ReasonAddress, false}, {"", "ports.dns", false}} {
		n := serving("a", tc.leader)["a"]
		n.Status.Engine.RestartRequired = []agentapi.Change{{Attribute: tc.attribute}}
		if got := Stranded(n); got != tc.want {
			t.Errorf("leader %q, restart for %s: got %t", tc.leader, tc.attribute, got)
		}
	}
}
