// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

func TestLevel(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpPut, Key: "k"})
	if got := m.Level(); got != 1 {
		t.Fatalf("a new partition is at level %d", got)
	}
	for _, level := range []uint64{2, 1, 2} { // the level never decreases
		apply(t, m, Command{Op: OpLevel, Index: level})
		if got := m.Level(); got != 2 || m.Index() != 1 {
			t.Errorf("level %d and index %d after one for %d", got, m.Index(), level)
		}
	}
	if got := throughSnapshot(t, m).Level(); got != 2 {
		t.Errorf("level %d after a restore", got)
	}
	if _, err := m.Apply(AppendBatch(nil, Command{Op: OpLevel, Index: LatestLevel() + 1})); !errors.Is(err, ErrVersion) || !errors.Is(err, ErrStopped) {
		t.Errorf("an unsupported level: %v", err)
	}
	for level, ok := range map[uint64]bool{0: false, 1: true, LatestLevel(): true, LatestLevel() + 1: false} {
		if err := (&Command{Op: OpLevel, Index: level}).Validate(); (err == nil) != ok {
			t.Errorf("level %d: %v", level, err)
		}
	}
}

// TestOpLevel checks that every newer operation requires a level, so that no server receives one that it does not know.
func TestOpLevel(t *testing.T) {
	for op := OpPut; op <= maxOp; op++ {
		if got, old := op.Level(), op <= OpBarrier; (got == formatlevel.V1) != old || got > LatestLevel() {
			t.Errorf("%v needs level %d", op, got)
		}
	}
}

// The golden files were written by the last version whose latest level was 6.
func TestLevel6OpensAndRises(t *testing.T) {
	read := func(name string) []byte {
		data, err := os.ReadFile("testdata/" + name + ".level6.golden")
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	restored, replayed := New(), New()
	if err := restored.Restore(bytes.NewReader(read("snapshot"))); err != nil {
		t.Fatal(err)
	}
	if _, err := replayed.Apply(read("batch")); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*StateMachine{restored, replayed} {
		if got := m.Catalog().Level(); got != 6 {
			t.Errorf("level %d before the raise", got)
		}
		apply(t, m, Command{Op: OpLevel, Index: formatlevel.V7})
		c := throughSnapshot(t, m).Catalog()
		if _, ok := c.Object(ACL, "token/t"); !ok || c.Level() != formatlevel.V7 {
			t.Errorf("after the raise: level %d, token found: %t", c.Level(), ok)
		}
	}
}

func TestLargeValuesNeedLevel11(t *testing.T) {
	commands := func(size int) []Command {
		value := make([]byte, size)
		return []Command{
			{Op: OpPut, Key: "k", Value: value}, {Op: OpCAS, Key: "k", Value: value}, {Op: OpLock, Key: "k", Value: value, Session: "s"},
			{Op: OpTxn, Value: AppendTxn(nil, []TxnOp{{Verb: VerbSet, Key: "k", Value: value}})},
			{Op: OpLoad, Key: "restore", Value: make([]byte, size+maxLoadBytes-MaxValueBytes)},
		}
	}
	for _, c := range commands(LargestValueBytes) {
		if before, after := c.ValidateAt(formatlevel.V10), c.ValidateAt(formatlevel.V11); !errors.Is(before, ErrInvalid) || after != nil {
			t.Errorf("%v: %v at level 10, and %v at level 11", c.Op, before, after)
		}
	}
	for _, c := range commands(LargestValueBytes + 1) {
		if err := c.ValidateAt(formatlevel.V11); !errors.Is(err, ErrInvalid) {
			t.Errorf("%v with a larger value: %v", c.Op, err)
		}
	}
}
