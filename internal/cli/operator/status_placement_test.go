// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestPrintPlacement(t *testing.T) {
	now := time.Unix(1000, 0)
	placement := &api.LeaderPlacement{
		Mode: "auto", PreferredLocality: "region=east", Decision: "no eligible voter is better placed",
		Voters:   []api.PlacementVoter{{ID: "a", QuorumLatencyMS: 26.04}, {ID: "b", Ineligible: "it does not respond"}},
		LastMove: &api.LeaderMove{At: now.Add(-90 * time.Second), From: "b", To: "a", Reason: "locality"},
	}
	node := func(name, state string, p *api.LeaderPlacement) nodeStatus {
		partition := api.Partition{Name: "default", State: state, Leader: "a", Term: 2, Placement: p}
		return nodeStatus{Name: name, NodeStores: &api.NodeStores{Node: name, Stores: []api.Store{{Partitions: []api.Partition{partition}}}}}
	}
	for name, tc := range map[string]struct {
		nodes []nodeStatus
		want  string
	}{
		"leader without a report": {nodes: []nodeStatus{node("a", "Leader", nil), node("b", "Follower", placement)}},
		"one voter":               {nodes: []nodeStatus{node("a", "Leader", &api.LeaderPlacement{Voters: placement.Voters[:1]})}},
		"several": {nodes: []nodeStatus{node("a", "Leader", placement), {Name: "b"}, node("c", "Follower", placement)}, want: `
leader placement of default: auto, prefers region=east
  quorum latency: a 26.0 ms, b unknown (it does not respond)
  decision: no eligible voter is better placed
  last move: b to a, 1m30s ago (locality)
`},
	} {
		var out strings.Builder
		if err := printPlacement(&out, tc.nodes, now); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(tc.want, out.String()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
