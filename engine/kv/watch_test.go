// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// Without the summaries, the first eviction moves every quiet index. The golden file freezes the compaction.
func TestEvictionsLeaveQuietIndexes(t *testing.T) {
	tier.Need(t, tier.Long) // it deletes 650,000 keys
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 0))
	shapes := []func(int) string{
		func(int) string { return fmt.Sprintf("jobs/%016x", r.Uint64()) },
		func(i int) string { return fmt.Sprint("queue/", i) },
		func(i int) string { return fmt.Sprintf("team/%d/%x/lock", i%100, r.Uint32()) },
		func(int) string { return fmt.Sprintf("%016x", r.Uint64()) },
	}
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: watchLevel})
	for _, key := range []string{"config/a", "config/gone", "db/host", "jobs/config/a", "team/7/config/a", "was/here"} {
		apply(t, m, Command{Op: OpPut, Key: key})
	}
	apply(t, m, Command{Op: OpDelete, Key: "config/gone"}, Command{Op: OpDeleteTree, Key: "was/"})
	quiet := map[Query]uint64{}
	for _, name := range []string{"config/", "db/", "jobs/config/", "team/7/config/", "was/", "never/"} {
		q := Query{Kind: QueryList, Key: name}
		quiet[q] = m.Read(q).Index
	}
	for _, name := range []string{"config/gone", "config/never", "was/here", "jobs/leader", "queue/lock", "never"} {
		q := Query{Kind: QueryGet, Key: name}
		quiet[q] = m.Read(q).Index
	}

	const batch = 1024
	const rounds = 10 * maxTombstones / batch
	var restarted *StateMachine
	deleted := map[string]uint64{} // a sample
	for round := 1; round <= rounds; round++ {
		var ops []TxnOp
		for i := range batch {
			key := shapes[r.IntN(len(shapes))](round*batch + i)
			ops = append(ops, TxnOp{Verb: VerbSet, Key: key}, TxnOp{Verb: VerbDelete, Key: key})
		}
		deleted[ops[0].Key] = apply(t, m, transaction(ops...))[0].Index
		if restarted != nil {
			apply(t, restarted, transaction(ops...))
		}
		switch round {
		case rounds - 7:
			restarted = throughSnapshot(t, m)
		case rounds:
			golden(t, "summaries.golden", fmt.Appendln(nil, checksumsOf(t, m)))
		}
		for q, want := range quiet {
			if got := m.Read(q).Index; got != want || !m.Keyspace().HasChangesUnder(q.Key, want) {
				t.Fatalf("round %d: %+v has moved from %d to %d, or lost its history", round, q, want, got)
			}
		}
		if n := m.state.Load().stone.evicted.n; n > maxSummaries {
			t.Fatalf("round %d: %d summaries", round, n)
		}
	}
	keys := m.Keyspace()
	for key, index := range deleted {
		_, kept := keys.v.stone.stones.Get([]byte(key))
		for n := range len(key) + 1 {
			if min(keys.Get(key).Index, keys.Index(key[:n])) < index || (!kept && keys.HasChangesUnder(key[:n], index-1)) {
				t.Fatalf("%q misses the deletion of %q at %d", key[:n], key, index)
			}
		}
	}
	if diff := cmp.Diff(checksumsOf(t, m), checksumsOf(t, restarted)); diff != "" {
		t.Errorf("a replica that installed a snapshot differs:\n%s", diff)
	}
}

func TestSummariesAreBoundedForAnyKeys(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 0))
	for _, alphabet := range []int{2, minMerged - 1, 256} {
		var v state
		s := &v.stone.evicted
		for index := range uint64(maxSummaries + 1) {
			key := make([]byte, 48)
			for i := range key {
				key[i] = byte(r.IntN(alphabet))
			}
			s.add(key, index)
			s.compact(&v.tree)
		}
		if n := len(slices.Collect(s.tree.Under(nil))); n != s.n || n > maxSummaries/2 {
			t.Errorf("%d letters: %d summaries remain, and %d are counted", alphabet, n, s.n)
		}
	}
}

func setACL(name, content string) Command {
	return transaction(ACL.Set(&Object{Name: name, JSON: []byte(content)}))
}

func TestPermissionsRaiseListIndexes(t *testing.T) {
	lists := []Query{{Kind: QueryList}, {Kind: QueryKeys, Key: "k"}, {Kind: QuerySessions}, {Kind: QueryNodes}, {Kind: QueryService, Key: "s"}}
	setting := func(name, value string) Command {
		return Command{Op: OpSettings, Settings: map[string]*string{name: &value}}
	}
	for name, tc := range map[string]struct {
		cmd    Command
		raises bool
	}{
		"new token":       {setACL("token/new", "1"), false},
		"new policy":      {setACL("policy/new", "1"), false},
		"deleted token":   {transaction(ACL.Delete("token/t")), false},
		"same policy":     {setACL("policy/p", "1"), false},
		"other setting":   {setting(settings.AutoRepair, "false"), false},
		"changed token":   {setACL("token/t", "2"), true},
		"changed policy":  {setACL("policy/p", "2"), true},
		"deleted role":    {transaction(ACL.Delete("role/r")), true},
		"anonymous token": {setACL(anonymousToken, "1"), true},
		"default policy":  {setting(settings.ACLDefault, "deny"), true},
	} {
		for _, level := range []uint64{formatlevel.V11, watchLevel} {
			m := New()
			apply(t, m, Command{Op: OpLevel, Index: level}, Command{Op: OpPut, Key: "k"})
			apply(t, m, setACL("token/t", "1"), setACL("policy/p", "1"), setACL("role/r", "1"))
			before := m.state.Load()
			apply(t, m, tc.cmd)
			m = throughSnapshot(t, m)
			for _, q := range lists {
				if got := m.Read(q).Index > before.read(q).Index; got != (tc.raises && level == watchLevel) {
					t.Errorf("%s at level %d: the index of %+v was raised: %t", name, level, q, got)
				}
			}
		}
	}
}

// A key has a new index exactly if it has changed.
func TestKeepUnchanged(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 0))
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: watchLevel}, Command{Op: OpPut, Key: "k"})
	for range 2000 {
		was := m.Keyspace().Get("k").Entries[0]
		c := Command{Key: "k", Value: []byte{byte(r.IntN(2))}, Flags: r.Uint64N(2), Index: was.ModifyIndex, Session: "s"}
		c.Op = []Op{OpPut, OpCAS, OpLock, OpUnlock, OpTxn, OpSession, OpEndSession}[r.IntN(7)]
		switch c.Op {
		case OpTxn:
			verb := []Verb{VerbSet, VerbCAS, VerbLock, VerbUnlock}[r.IntN(4)]
			c = transaction(TxnOp{Verb: verb, Key: c.Key, Value: c.Value, Flags: c.Flags, Index: c.Index, Session: c.Session})
		case OpSession:
			c = NewSession(&Session{ID: "s"})
		case OpEndSession:
			c.Key = "s"
		}
		c.KeepUnchanged = true
		apply(t, m, c)
		is := m.Keyspace().Get("k").Entries[0]
		kept := is.ModifyIndex == was.ModifyIndex
		is.ModifyIndex = was.ModifyIndex
		if kept != cmp.Equal(is, was) {
			t.Fatalf("%v turned %+v into %+v, and kept the index: %t", c.Op, was, is, kept)
		}
	}
}

func TestUnchangedKeysAreKeptByDefault(t *testing.T) {
	put := Command{Op: OpPut, Key: "k"}
	for _, first := range []uint64{formatlevel.V1, formatlevel.V11, watchLevel} {
		m := New()
		apply(t, m, Command{Op: OpLevel, Index: first}, put, Command{Op: OpLevel, Index: watchLevel})
		if !put.With(m.Settings(), watchLevel).KeepUnchanged {
			t.Errorf("created at level %d: KeepUnchanged is false", first)
		}
		if put.With(m.Settings(), formatlevel.V11).KeepUnchanged {
			t.Error("a partition at level 11 received a command of level 12")
		}
	}
}

// level12Machine has every record and field that level 12 adds.
func level12Machine(t *testing.T) *StateMachine {
	t.Helper()
	put := Command{Op: OpPut, Key: "k", KeepUnchanged: true}
	commands := []Command{{Op: OpLevel, Index: watchLevel}, put, put, setACL("policy/p", "1"), setACL("policy/p", "2")}
	golden(t, "batch.level12.golden", AppendBatch(nil, commands...))
	m := New()
	apply(t, m, commands...)
	tx := begin(m.state.Load())
	tx.stone.evicted.add([]byte("jobs/"), 2)
	m.publish(tx.commit())
	golden(t, "snapshot.level12.golden", snapshotOf(t, m))
	return throughSnapshot(t, m)
}
