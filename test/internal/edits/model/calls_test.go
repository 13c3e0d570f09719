// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// oneServer returns a cluster on Compute Engine with the given number of keys.
func oneServer(keys int) edits.Config {
	c := edits.Initial(edits.GCE)
	c.Nodes = map[string]edits.Node{"a": {Role: edits.Voter}}
	c.Dependents = map[string]map[string]any{}
	for i := range keys {
		c.Dependents[fmt.Sprint("holdfast_kv.k", i)] = map[string]any{"key": fmt.Sprint(edits.Managed, i), "value": "v"}
	}
	return c
}

func (w *World) mustApply(c edits.Config) {
	w.t.Helper()
	if p := w.Plan(c); p.Refusal != "" {
		w.t.Fatal(p.Refusal)
	}
	if o := w.Apply(edits.Interruption{}); o.Error != "" {
		w.t.Fatal(o.Error)
	}
}

// The test fails if env.Env.connect searches for every caller.
func TestCallsDoNotDependOnKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := New(t, edits.GCE)
		calls := func(keys int) (ofApply, ofPlan int) {
			w.mustApply(oneServer(0))
			start := len(w.cloud.Calls())
			w.mustApply(oneServer(keys))
			applied := len(w.cloud.Calls())
			if p := w.Plan(oneServer(keys)); p.Refusal+p.Changes != "" {
				t.Fatalf("the next plan: %+v", p)
			}
			return applied - start, len(w.cloud.Calls()) - applied
		}
		applyOfFew, planOfFew := calls(2)
		applyOfMany, planOfMany := calls(40)
		if applyOfMany != applyOfFew || planOfMany != planOfFew {
			t.Errorf("2 keys take %d calls to apply and %d to plan, but 40 take %d and %d", applyOfFew, planOfFew, applyOfMany, planOfMany)
		}
	})
}
