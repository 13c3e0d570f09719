// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Every table is declared completely, and snapshots, sizes, exports and restores treat it as declared.
func TestTablesFollowTheirDeclaration(t *testing.T) {
	row := func(m *StateMachine, id tableID) string {
		if r := m.state.Load().tables[id].get([]byte("row")); r != nil {
			return string(r.value)
		}
		return ""
	}
	withRow := func(id tableID, value string) *StateMachine {
		m := New()
		apply(t, m, Command{Op: OpLevel, Index: LatestLevel()})
		tx := begin(m.state.Load())
		tx.tables[id].put([]byte("row"), []byte(value), 1)
		m.publish(tx.commit())
		return m
	}
	names := map[string]bool{"": true}
	for id := noTable + 1; id < tables; id++ {
		def := tableDefs[id]
		if names[def.name] || def.since.Level() < OpSession.Level() || def.restore == 0 {
			t.Fatalf("table %d needs a unique name, a level and a restore mode: %+v", id, def)
		}
		names[def.name] = true

		source, target := withRow(id, "n"), withRow(id, "o") // one byte is also a valid lock index
		replica := New()
		if err := replica.Restore(bytes.NewReader(snapshotOf(t, source))); err != nil {
			t.Fatal(err)
		}
		if got := row(replica, id); got != "n" || source.Bytes() == 0 {
			t.Errorf("%s: the row is %q after a snapshot, and the size is %d", def.name, got, source.Bytes())
		}
		export := source.Export()
		data := exported(t, export, 1<<20)
		apply(t, target, Command{Op: OpLoad, Key: "load", Value: data},
			Command{Op: OpSwitch, Key: "load", Index: uint64(export.Rows), Value: AppendLoadSum(nil, LoadSum(0, data))})
		want := map[restoreMode]string{restoreReplaces: "n", restoreKeeps: "o", restoreClears: ""}[def.restore]
		if got := row(target, id); got != want {
			t.Errorf("%s: the row is %q after a restore, want %q", def.name, got, want)
		}
	}
}

// A gap in opDefs would be an operation that can be decoded but not applied.
func TestOperationsAreDeclaredCompletely(t *testing.T) {
	names := map[string]bool{"": true}
	for op := OpPut; op <= maxOp; op++ {
		def := opDefs[op]
		if names[def.name] || def.level < formatlevel.V1 || def.apply == nil {
			t.Errorf("operation %d needs a unique name, a level and an apply function: %+v", op, def)
		}
		names[def.name] = true
	}
}
