// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

func TestPreferredLocality(t *testing.T) {
	nodes := map[string]Node{"a": {Voter: true, Locality: "region=east,zone=1"}, "b": {Voter: true}, "c": {Locality: "region=west"}}
	zoneOfB := func(zone string) *machines.Cluster {
		return &machines.Cluster{Nodes: map[string]machines.Node{"b": {Zone: zone}}}
	}
	for name, tc := range map[string]struct {
		preferred string
		cloud     *machines.Cluster
		refused   bool
	}{
		"none":               {},
		"region":             {preferred: "region=east"},
		"pairs in any order": {preferred: "zone=1,region=east"},
		"part of a value":    {preferred: "region=eas", refused: true},
		"one pair of two":    {preferred: "region=east,zone=2", refused: true},
		"not a voter":        {preferred: "region=west", refused: true},
		"malformed":          {preferred: "east", refused: true},
		"default locality":   {preferred: "region=us-west1", cloud: zoneOfB("us-west1-a")},
		"another zone":       {preferred: "region=us-west1", cloud: zoneOfB("us-east4-a"), refused: true},
		"zone not chosen":    {preferred: "region=us-west1", cloud: zoneOfB("")},
	} {
		d := Cluster{Nodes: nodes, Cloud: tc.cloud}
		d.Options.LeaderPlacement.PreferredLocality = tc.preferred
		all := invalidOptions(d)
		if refused := len(all) == 1 && all[0].Field == "leader_placement.preferred_locality"; refused != tc.refused || len(all) > 1 {
			t.Errorf("%s: %v", name, all)
		}
	}
}
