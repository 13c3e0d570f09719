// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestPrintViews(t *testing.T) {
	node := func(name string, views *api.Views) nodeStatus {
		return nodeStatus{Name: name, NodeStores: &api.NodeStores{Node: name, Views: views}}
	}
	for name, tc := range map[string]struct {
		nodes []nodeStatus
		want  string
	}{
		"none": {nodes: []nodeStatus{node("a", nil), {Name: "unreachable"}}},
		"keys": {nodes: []nodeStatus{
			node("a", &api.Views{Connections: 1, Subscriptions: 3, Keys: 2}), node("web", &api.Views{Held: 3, Keys: 2, Bytes: 900, Server: "a:8300"}),
		}, want: `
views served by a: 3 (client nodes: 1; views of keys: 2)
views held by web: 3 (900B; views of keys: 2), updated by a:8300
`},
		"several": {nodes: []nodeStatus{
			node("a", &api.Views{Connections: 2, Subscriptions: 7}), node("b", nil),
			node("db", &api.Views{Held: 1, Bytes: 600}), node("web", &api.Views{Held: 3, Bytes: 900, Server: "10.0.0.1:8300"}),
		}, want: `
views served by a: 7 (client nodes: 2)
views held by db: 1 (600B), updated by no server, so they may be outdated
views held by web: 3 (900B), updated by 10.0.0.1:8300
`},
	} {
		var out strings.Builder
		if err := printViews(&out, tc.nodes); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(tc.want, out.String()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
