// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestUpgradeAndTokensOfServices(t *testing.T) {
	// These are the texts of the previous release.
	const unenforced = "acl.enforce_agent_tokens is false because the cluster predates it"
	const wouldFail = "acl.enforce_agent_tokens would refuse the tokens of 2 of this node's services and checks"
	const other = "checks.refuse_link_local is false because the cluster predates it"
	reporting := func(what string) (n observe.Node) {
		n.Status.Engine.Stores = &api.NodeStores{Problems: []api.Problem{{Kind: "lenient_default", What: what}}}
		return n
	}
	for _, tc := range []struct {
		name            string
		a, b            observe.Node
		settings        map[string]string
		member          string
		refused, leaves bool
		unchecked       []string
	}{
		{name: "already enforced", a: reporting(other), b: reporting(other), member: "a"},
		{name: "all have tokens", a: reporting(unenforced), b: reporting(other), member: "a", leaves: true},
		{name: "a token is missing", a: reporting(unenforced), b: reporting(wouldFail), member: "a", refused: true, leaves: true, unchecked: []string{"b"}},
		{name: "an engine is stopped", a: reporting(unenforced), member: "a", leaves: true, unchecked: []string{"b"}},
		{name: "a pool", a: reporting(unenforced), b: reporting(other), member: "web", leaves: true, unchecked: []string{"web"}},
		{name: "decided", a: reporting(unenforced), b: reporting(wouldFail), settings: map[string]string{"acl.enforce_agent_tokens": "false"}, member: "a", unchecked: []string{"b"}},
	} {
		want, nodes := spec.Cluster{Settings: tc.settings}, observe.Nodes{"a": tc.a, "b": tc.b}
		if p := CheckServiceTokens(want, nodes); (p != nil) != tc.refused {
			t.Errorf("%s: the refusal is %v", tc.name, p)
		}
		if got := LeavesTokensUnenforced(want, nodes); got != tc.leaves {
			t.Errorf("%s: LeavesTokensUnenforced is %t", tc.name, got)
		}
		if got := UncheckedForTokens(nodes, []api.Member{{Name: tc.member}}); !slices.Equal(got, tc.unchecked) {
			t.Errorf("%s: the unchecked nodes are %v, want %v", tc.name, got, tc.unchecked)
		}
	}
}
