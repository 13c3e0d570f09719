// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func checksumsOf(t testing.TB, m *StateMachine) map[string]uint64 {
	t.Helper()
	sums, _, err := m.Snapshot().Checksums(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

func hashedMachine(t *testing.T, level uint64) *StateMachine {
	t.Helper()
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: level}, Command{Op: OpPut, Key: "k", Value: []byte("v"), ID: ID{Origin: 1, Seq: 1}},
		Command{Op: OpPut, Key: "gone"}, Command{Op: OpDelete, Key: "gone"})
	return m
}

func TestChecksumsNameTheTable(t *testing.T) {
	changes := map[string]func(*StateMachine, *txn){
		"keys":            func(_ *StateMachine, t *txn) { t.tree.Put(btree.Item{Key: []byte("k")}) },
		"metadata":        func(_ *StateMachine, t *txn) { t.index++ },
		"settings":        func(_ *StateMachine, t *txn) { t.settings.Set = map[string]string{settings.ACL: "true"} },
		"tombstones":      func(_ *StateMachine, t *txn) { t.stone.insert(&tombstoneQueue{}, tombstone{"other", 2}, false) },
		"pending_restore": func(_ *StateMachine, t *txn) { t.load = &load{name: "x"} },
		"request_results": func(m *StateMachine, _ *txn) { m.dedup.origins[1].at(1).state = slotNotOK },
	}
	for id := noTable + 1; id < tables; id++ {
		changes[tableDefs[id].name] = func(_ *StateMachine, t *txn) { t.tables[id].put([]byte("row"), nil, 2) }
	}
	for want, change := range changes {
		m := hashedMachine(t, LatestLevel())
		before, tx := checksumsOf(t, m), begin(m.state.Load())
		change(m, tx)
		m.publish(tx.commit())
		var got []string
		for name, sum := range checksumsOf(t, m) {
			if sum != before[name] {
				got = append(got, name)
			}
		}
		if len(got) != 1 || got[0] != want {
			t.Errorf("a change of %q shows in %q", want, got)
		}
	}
}

// Released versions keep different tombstones and floors, and versions may word errors differently.
func TestChecksumsIgnoreVersionDifferences(t *testing.T) {
	for level := uint64(formatlevel.V1); level < strictLevel; level++ {
		a, b := hashedMachine(t, level), hashedMachine(t, level)
		tx := begin(b.state.Load())
		tx.stone = newTombstones(2)
		b.publish(tx.commit())
		b.dedup.origins[1].messages = map[uint64]string{1: "reworded"}
		for _, raised := range []uint64{level, strictLevel} {
			apply(t, a, Command{Op: OpLevel, Index: raised})
			apply(t, b, Command{Op: OpLevel, Index: raised})
			if d := cmp.Diff(checksumsOf(t, a), checksumsOf(t, b)); d != "" {
				t.Errorf("written at level %d, hashed at %d: %s", level, raised, d)
			}
		}
	}
}

// A change of these checksums would quarantine the first server of a rolling upgrade.
func TestChecksumsAreFrozen(t *testing.T) {
	var got strings.Builder
	for _, name := range []string{"v2", "load", "level3", "level4", "level5", "level6", "level8", "level9", "level10", "level11"} {
		data, err := os.ReadFile("testdata/snapshot." + name + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		m := New()
		if err := m.Restore(bytes.NewReader(data)); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(&got, name, checksumsOf(t, m))
	}
	fmt.Fprintln(&got, "results", checksumsOf(t, hashedMachine(t, strictLevel)))
	fmt.Fprintln(&got, "level12", checksumsOf(t, level12Machine(t)))
	golden(t, "checksums.golden", []byte(got.String()))
}

func TestChecksumsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if sums, _, err := New().Snapshot().Checksums(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, %v", sums, err)
	}
}

func BenchmarkChecksums(b *testing.B) {
	m := New()
	for i := range 100_000 {
		apply(b, m, Command{Op: OpPut, Key: fmt.Sprint("bench/", i), Value: make([]byte, 256)})
	}
	for b.Loop() {
		checksumsOf(b, m)
	}
}
