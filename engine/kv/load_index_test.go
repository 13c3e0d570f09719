// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// catalogLoad is like loadOf, but also splits the rows of tables into chunks of about size bytes, as a restore does.
func catalogLoad(t testing.TB, from *StateMachine, size int) (cmds []Command) {
	t.Helper()
	whole := loadOf(t, "l", from, size)
	last := len(whole) - 1
	for _, piece := range whole[:last] {
		for r, index := (wire.Reader{Rest: piece.Value}), piece.Index; len(r.Rest) > 0; {
			chunk := Command{Op: OpLoad, Key: piece.Key, Index: index}
			for ; len(r.Rest) > 0 && len(chunk.Value) < size; index++ {
				chunk.Value = wire.AppendString(chunk.Value, r.Bytes())
			}
			cmds = append(cmds, chunk)
		}
	}
	return append(cmds, whole[last])
}

// The test fails if the switch always rebuilds the index, or if it adopts that of a load that came from a snapshot.
func TestSwitchAdoptsStagedIndex(t *testing.T) {
	backup := largeCatalog(t, 20)
	load := catalogLoad(t, backup, 1<<10)
	half, last := len(load)/2, len(load)-1
	for _, restart := range []bool{false, true} {
		m := largeCatalog(t, 30)
		apply(t, m, load[:half]...)
		if restart {
			m = throughSnapshot(t, m)
		}
		apply(t, m, load[half:last]...)
		staged := firstKey(&m.state.Load().load.catalog.entries)
		apply(t, m, load[last])
		if got, want := indexEntries(m.Catalog()), indexEntries(backup.Catalog()); !maps.Equal(got, want) {
			t.Errorf("restart %t: the index has %d entries, and that of the backup %d", restart, len(got), len(want))
		}
		checkLinks(t, m)
		if !restart && firstKey(&m.state.Load().catalog.entries) != staged {
			t.Error("the switch rebuilt the index")
		}
	}
}

// checkLinks compares the links with those that a restarted server builds.
func checkLinks(t *testing.T, m *StateMachine) {
	t.Helper()
	all := func(v *state) map[string]string {
		found := map[string]string{}
		for it := range v.links.tree.Under(nil) {
			found[string(it.Key)] = string(it.Value)
		}
		return found
	}
	got, want := m.state.Load(), throughSnapshot(t, m).state.Load()
	if diff := cmp.Diff(all(want), all(got)); diff != "" || got.links.bytes != want.links.bytes {
		t.Errorf("the links have %d bytes, want %d: %s", got.links.bytes, want.links.bytes, diff)
	}
}

// The test fails if load.conflicts ignores repeated names or repeated node IDs.
func TestStagedLinksDoNotDependOnOrder(t *testing.T) {
	type nodeRow struct{ name, id string }
	for what, nodes := range map[string][]nodeRow{
		"descending names": {{"b", "1"}, {"a", "2"}},
		"a repeated name":  {{"a", "1"}, {"a", "2"}},
		"a repeated ID":    {{"b", "1"}, {"a", "1"}},
	} {
		t.Run(what, func(t *testing.T) {
			var chunk []byte
			for _, n := range nodes {
				one := &row{value: append(wire.AppendString(nil, n.id), "{}"...)}
				chunk = wire.AppendString(chunk, btree.Item{Value: appendRow(nil, tableNodes, []byte(n.name), one)}.Append(nil))
			}
			m := New()
			apply(t, m, Command{Op: OpLoad, Key: "l", Value: chunk})
			apply(t, m, Command{Op: OpSwitch, Key: "l", Index: uint64(len(nodes)), Value: AppendLoadSum(nil, LoadSum(0, chunk))})
			if len(m.Catalog().Nodes()) == 0 {
				t.Fatal("the restore failed")
			}
			checkLinks(t, m)
		})
	}
}

// The test fails if the commands that share the switch's entry update the index from the state before the switch.
func TestWriteInEntryOfSwitch(t *testing.T) {
	load := catalogLoad(t, largeCatalog(t, 5), 1<<10)
	last := len(load) - 1
	change, err := Register(&api.CatalogRegistration{Node: "node-00000.r0", Address: "10.9.9.9"})
	if err != nil {
		t.Fatal(err)
	}
	m := New()
	apply(t, m, load[:last]...)
	apply(t, m, load[last], change)
	if diff := cmp.Diff(indexEntries(throughSnapshot(t, m).Catalog()), indexEntries(m.Catalog())); diff != "" {
		t.Error(diff)
	}
}

// BenchmarkSwitch measures for how long the last entry of a restore of 10,000 nodes blocks the state machine.
func BenchmarkSwitch(b *testing.B) {
	load := catalogLoad(b, largeCatalog(b, 10_000), 256<<10)
	last := len(load) - 1
	m := New()
	for b.Loop() {
		b.StopTimer()
		for _, chunk := range load[:last] {
			apply(b, m, chunk)
		}
		b.StartTimer()
		apply(b, m, load[last])
	}
}

// firstKey returns the address of a tree's first key, which a tree that was built again does not share.
func firstKey(entries *btree.Tree) *byte {
	for it := range entries.Under(nil) {
		return &it.Key[0]
	}
	return nil
}
