// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

func TestStatusChangedAt(t *testing.T) {
	m := New()
	apply := func(c Command) {
		t.Helper()
		if res, err := m.Apply(AppendBatch(nil, c)); err != nil || !res[0].OK {
			t.Fatal(res, err)
		}
	}
	for i, step := range []struct {
		level          uint64
		status, output string
		at, want       int64 // Unix time; 0 is unknown
		changes        bool
	}{
		{formatlevel.V10, "passing", "a", 100, 0, true},
		{formatlevel.V11, "passing", "a", 200, 0, false},
		{formatlevel.V11, "passing", "b", 300, 0, true},
		{formatlevel.V11, "critical", "b", 400, 400, true},
		{formatlevel.V11, "critical", "b", 500, 400, false},
		{formatlevel.V11, "critical", `,"StatusChangedAt":"`, 600, 400, true},
		{formatlevel.V11, "warning", "c", 700, 700, true},
		{formatlevel.V11, "passing", "c", 0, 0, true},
		{formatlevel.V11, "warning", "c", maxSeconds + 1, 0, true},
	} {
		apply(Command{Op: OpLevel, Index: step.level})
		forged := time.Unix(1, 0)
		cmd := registration(t, &api.CatalogRegistration{Node: "n", Check: &api.HealthCheck{CheckID: "c", Status: step.status, Output: step.output, StatusChangedAt: forged}})
		ops, err := TxnOps(cmd.Value)
		if err != nil {
			t.Fatal(err)
		}
		if m.Changes(&cmd) != step.changes || m.Catalog().Inert(ops) == step.changes {
			t.Errorf("step %d: a change is not predicted as %t", i, step.changes)
		}
		apply(cmd.At(time.Unix(step.at, 0)))
		m = throughSnapshot(t, m)
		var want time.Time
		if step.want != 0 {
			want = time.Unix(step.want, 0)
		}
		if got, _ := m.Catalog().CheckOf("n", "c"); !got.StatusChangedAt.Equal(want) || got.Output != step.output {
			t.Errorf("step %d: got %+v, want the time %v", i, got, want)
		}
	}
}
