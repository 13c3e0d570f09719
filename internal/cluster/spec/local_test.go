// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Fewer than half of the voters may use local SSDs. An upper-case letter is a non-voter.
func TestVotersOnLocalSSDs(t *testing.T) {
	for _, tc := range []struct {
		persistent, local string // a letter for each node
		refused           string // prefix of the error; empty if valid
	}{
		{persistent: "abc"},
		{persistent: "ab", local: "c"},
		{persistent: "abc", local: "de"},
		{persistent: "a", local: "B"},
		{persistent: "ab", local: "CDEF"},
		{persistent: "a", local: "bc", refused: "b, c: 2 of 3 voters"},
		{persistent: "a", local: "b", refused: "b: 1 of 2 voters"},
		{local: "a", refused: "a: 1 of 1 voter would"},
		{persistent: "ab", local: "cd", refused: "c, d: 2 of 4 voters"},
		{persistent: "aB", local: "cd", refused: "c, d: 2 of 3 voters"},
	} {
		d := spec.Cluster{Nodes: map[string]spec.Node{}, Stores: make([]spec.Store, 1), Cloud: &machines.Cluster{Nodes: map[string]machines.Node{}}}
		for kind, names := range map[string]string{"": tc.persistent, machines.LocalSSD: tc.local} {
			for _, name := range strings.Split(names, "") {
				node := strings.ToLower(name)
				d.Nodes[node], d.Cloud.Nodes[node] = spec.Node{Voter: node == name}, machines.Node{DataDisk: kind}
			}
		}
		all := spec.Contradictions(d)
		i := slices.IndexFunc(all, func(p problem.Error) bool { return p.What == "Too many voters on local SSDs" })
		if (i >= 0) != (tc.refused != "") || i >= 0 && (!strings.HasPrefix(all[i].Why, tc.refused) || all[i].Next == "") {
			t.Errorf("persistent %q, local %q: %v", tc.persistent, tc.local, all)
		}
	}
}
