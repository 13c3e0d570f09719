// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestMatches(t *testing.T) {
	instance := func(node, status, tags, meta string) api.ServiceEntry {
		return api.ServiceEntry{Node: api.Node{Node: node, Meta: map[string]string{"rack": node}}, Service: api.NodeService{Tags: strings.Fields(tags), Meta: map[string]string{"v": meta}},
			Checks: []api.HealthCheck{{CheckID: "serfHealth", Status: api.HealthPassing}, {CheckID: "up", Status: status}}}
	}
	all := []api.ServiceEntry{
		instance("a", api.HealthPassing, "Primary v1", "1"), instance("b", api.HealthWarning, "v1", "2"),
		instance("c", api.HealthCritical, "v2", "1"), instance("d", api.HealthPassing, "v2 experimental", "2"),
	}
	for _, tc := range []struct{ query, want string }{
		{`{}`, "a b d"},
		{`{"OnlyPassing": true}`, "a d"},
		{`{"IgnoreCheckIDs": ["up"]}`, "a b c d"},
		{`{"IgnoreCheckIDs": ["serfHealth"], "OnlyPassing": true}`, "a d"},
		{`{"Tags": ["V1"]}`, "a b"},
		{`{"Tags": ["v1", "!primary"]}`, "b"},
		{`{"Tags": ["!experimental"]}`, "a b"},
		{`{"Tags": [""]}`, ""},
		{`{"NodeMeta": {"rack": "b"}}`, "b"},
		{`{"NodeMeta": {"room": ""}}`, ""},
		{`{"ServiceMeta": {"v": "2"}, "OnlyPassing": true}`, "d"},
	} {
		var nodes []string
		for _, e := range all {
			if Matches(&define(t, `{"Service": `+tc.query+`}`).Service, &e) {
				nodes = append(nodes, e.Node.Node)
			}
		}
		if got := strings.Join(nodes, " "); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.query, got, tc.want)
		}
	}
}

func TestFailoverOrder(t *testing.T) {
	for _, tc := range []struct{ failover, want string }{
		{`{}`, ""},
		{`{"NearestN": 2}`, "near far"},
		{`{"NearestN": -1}`, ""}, // possible in a hand-edited archive
		{`{"NearestN": 9}`, "near far last"},
		{`{"Datacenters": ["last", "nowhere", "NEAR", "last"]}`, "last near"},
		{`{"NearestN": 1, "Datacenters": ["last", "near"]}`, "near last"},
		{`{"Targets": [{"Datacenter": "far"}, {"Datacenter": "near"}]}`, "far near"},
	} {
		f := define(t, `{"Service": {"Failover": `+tc.failover+`}}`).Service.Failover
		if got := strings.Join(failoverOrder(&f, []string{"near", "far", "last"}), " "); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.failover, got, tc.want)
		}
	}
}
