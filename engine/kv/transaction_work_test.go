// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// withKeys returns a state at a level with the keys k0000, k0001 and so on.
func withKeys(t *testing.T, level uint64, n int) *StateMachine {
	t.Helper()
	m, cmds := New(), []Command{{Op: OpLevel, Index: level}}
	for i := range n {
		cmds = append(cmds, Command{Op: OpPut, Key: fmt.Sprintf("k%04d", i), Value: []byte("v")})
	}
	apply(t, m, cmds...)
	return m
}

func writingTxn(ops ...TxnOp) Command {
	return Command{Op: OpTxn, Value: AppendTxn(nil, append(ops, TxnOp{Verb: VerbDelete, Key: "other"}))}
}

// Only the size of the results limits the reads of a transaction that writes, at every level.
func TestTreeReadsInLogAreBounded(t *testing.T) {
	const keys = 5000
	all := []TxnOp{{Verb: VerbGetTree, Key: "k"}}
	for _, level := range []uint64{formatlevel.V9, formatlevel.V10} {
		m := withKeys(t, level, keys)
		if res := apply(t, m, writingTxn(all...))[0]; !res.OK {
			t.Errorf("level %d: a transaction that reads %d keys failed", level, keys)
		}
		apply(t, m, Command{Op: OpPut, Key: "k", Value: make([]byte, MaxValueBytes)})
		if res := apply(t, m, writingTxn(slices.Repeat(all, MaxTxnAnswer/MaxValueBytes)...))[0]; res.OK {
			t.Errorf("level %d: a transaction beyond the limit succeeded", level)
		}
	}
}

func TestSkippedRanges(t *testing.T) {
	op := TxnOp{Verb: VerbGetTree, Key: "k"}
	op.Skip([]KeyRange{{"a", "b"}, {"k0001", "k0050"}, {"k00505", "k00506"}, {"k0051", "k0099"}, {"k0100", ""}})
	read := func(result []byte) (got []string) {
		res, err := DecodeTxnResult(result)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range res.Entries {
			got = append(got, e.Key+string(e.Value))
		}
		return got
	}
	want := []string{"k0000v", "k0001", "k0050v", "k0099v"}
	for _, level := range []uint64{formatlevel.V9, formatlevel.V10} {
		m := withKeys(t, level, 200)
		if got := read(m.Read(Query{Kind: QueryTxn, Key: string(AppendTxn(nil, []TxnOp{op}))}).Entries[0].Value); !slices.Equal(got, want) {
			t.Errorf("level %d: a query returns %v", level, got)
		}
		got := read([]byte(apply(t, m, writingTxn(op))[0].Message))
		if level == formatlevel.V9 && len(got) != 200 || level == formatlevel.V10 && !slices.Equal(got, want) {
			t.Errorf("level %d: the log returns %v", level, got)
		}
	}
}

func TestWork(t *testing.T) {
	const limit = 50 * keyWork
	m := withKeys(t, formatlevel.V10, 100)
	hidden := TxnOp{Verb: VerbGetTree}
	hidden.Skip([]KeyRange{{}})
	for name, tc := range map[string]struct {
		cmd  Command
		want int
	}{
		"put":         {Command{Op: OpPut, Key: "k"}, 0},
		"set":         {writingTxn(TxnOp{Verb: VerbSet, Key: "k0000"}), 0},
		"get":         {writingTxn(TxnOp{Verb: VerbGet, Key: "k0000"}), 1},
		"get-tree":    {writingTxn(TxnOp{Verb: VerbGetTree, Key: "k000"}), 10 * (keyWork + len("k0000v"))},
		"delete-tree": {writingTxn(TxnOp{Verb: VerbDeleteTree, Key: "k000"}), 10 * keyWork},
		"hidden":      {writingTxn(hidden), keyWork},
		"all keys":    {writingTxn(TxnOp{Verb: VerbGetTree}), limit},
	} {
		if got := m.Work(AppendCommand(nil, &tc.cmd), limit); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}

func TestOriginsAreBounded(t *testing.T) {
	skipUnderRace(t)
	for level, want := range map[uint64]int{formatlevel.V9: dedupOrigins + 1, formatlevel.V10: dedupOrigins * 7 / 8} {
		m := withKeys(t, level, 1)
		cmds := make([]Command, dedupOrigins+1)
		for i := range cmds {
			cmds[i] = Command{ID: ID{Origin: uint64(len(cmds) - i), Seq: 1, Floor: 1}, Op: OpBarrier}
		}
		apply(t, m, cmds...)
		if got := len(m.dedup.origins); got != want || m.dedup.origins[1] == nil || m.dedup.origins[uint64(want)] == nil {
			t.Errorf("level %d: %d origins remain, want the latest %d", level, got, want)
		}
	}
}
