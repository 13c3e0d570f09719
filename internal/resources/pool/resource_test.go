// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pool

import (
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

func TestOwesSecretsUntilNodeFinishes(t *testing.T) {
	var rec record
	rec.oweSecrets([]string{"x", "y"}, true)
	rec.oweSecrets([]string{"y", "z"}, false)
	if !slices.Equal(rec.SecretsOwed, []string{"y"}) {
		t.Errorf("owed to %v", rec.SecretsOwed)
	}
}

func TestListsKnownRemovals(t *testing.T) {
	pool := func(location any, node string) tftypes.Value {
		empty := tftypes.NewValue(tftypes.Object{AttributeTypes: map[string]tftypes.Type{}}, map[string]tftypes.Value{})
		nodes := tftypes.NewValue(tftypes.Map{ElementType: empty.Type()}, map[string]tftypes.Value{node: empty})
		return tftypes.NewValue(tftypes.Object{AttributeTypes: map[string]tftypes.Type{"location": tftypes.String, "nodes": nodes.Type()}},
			map[string]tftypes.Value{"location": tftypes.NewValue(tftypes.String, location), "nodes": nodes})
	}
	state := pool("local:/srv/orders", "x")
	known := model.KnownPool(pool(tftypes.UnknownValue, "y"), state)
	got := new(Resource).knownDestruction(t.Context(), known, model.PoolOf(state), record{})
	if len(got) != 1 || got[0].Why != "the apply removes x" {
		t.Errorf("warnings: %v", got)
	}
}
