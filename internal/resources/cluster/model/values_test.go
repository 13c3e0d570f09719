// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// TestWithAddedNodes checks that the state after a failed apply has the previous nodes unchanged, including one that was to
// be removed, plus the nodes that the apply started to add.
func TestWithAddedNodes(t *testing.T) {
	nodes := func(of string, names ...string) types.Map {
		all := map[string]attr.Value{}
		for _, name := range names {
			all[name] = types.StringValue(of)
		}
		return types.MapValueMust(types.StringType, all)
	}
	var ds diag.Diagnostics
	got := WithAddedNodes(t.Context(), nodes("before", "a", "b", "c"), nodes("wanted", "a", "b", "d"), &ds)
	if names := slices.Sorted(maps.Keys(got.Elements())); ds.HasError() || !cmp.Equal(names, []string{"a", "b", "c", "d"}) {
		t.Errorf("%v, %v", names, ds)
	}
	if got.Elements()["a"] != types.StringValue("before") || got.Elements()["d"] != types.StringValue("wanted") {
		t.Errorf("%v", got)
	}
}
