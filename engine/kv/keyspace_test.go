// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func entriesUnder(k Keyspace, prefix string) map[string]Entry {
	all := map[string]Entry{}
	for e := range k.Entries(prefix, "") {
		all[e.Key] = e
	}
	return all
}

func applyChange(keys map[string]Entry, c *Change) {
	switch c.Kind {
	case Written:
		keys[c.Key] = c.Entry
	case KeyDeleted:
		delete(keys, c.Key)
	case PrefixDeleted:
		maps.DeleteFunc(keys, func(key string, _ Entry) bool { return strings.HasPrefix(key, c.Key) })
	}
}

// manyDeletions returns commands that leave n tombstones outside the keys that the tests use otherwise.
func manyDeletions(n int) (cmds []Command) {
	for i := range n {
		key := fmt.Sprint("z", i)
		cmds = append(cmds, Command{Op: OpPut, Key: key}, Command{Op: OpDelete, Key: key})
	}
	return cmds
}

// TestChangesReproduceTheList applies the changes since an earlier state to a copy of that state, or of a later one.
func TestChangesReproduceTheList(t *testing.T) {
	skipUnderRace(t)
	kinds, refused, locked := map[ChangeKind]int{}, 0, 0
	for seed := range uint64(12) {
		r, m := rand.New(rand.NewPCG(seed, 0)), New()
		name := func(least, most int) string {
			b := make([]byte, least+r.IntN(most-least+1))
			for i := range b {
				b[i] = "ab/"[r.IntN(3)]
			}
			return string(b)
		}
		apply(t, m, Command{Op: OpLevel, Index: []uint64{LatestLevel(), LatestLevel(), LatestLevel(), strictLevel - 1}[seed%4]})
		states, full := []Keyspace{m.Keyspace()}, seed == 0 // a full run evicts tombstones from its middle on
		for step := range 200 {
			session := fmt.Sprint("s", r.IntN(2))
			switch n := r.IntN(100); {
			case full && step == 100:
				apply(t, m, manyDeletions(maxTombstones-3)...)
			case n < 40:
				apply(t, m, Command{Op: OpPut, Key: name(1, 4), Value: fmt.Append(nil, step)}, Command{Op: OpPut, Key: name(1, 4)})
			case n < 60:
				apply(t, m, Command{Op: OpDelete, Key: name(1, 3)})
			case n < 68:
				apply(t, m, Command{Op: OpDeleteTree, Key: name(1, 3)}, Command{Op: OpDelete, Key: name(1, 2)})
			case n < 76:
				ops := []TxnOp{{Verb: VerbDeleteTree, Key: name(1, 2)}, {Verb: VerbSet, Key: name(1, 2)}, {Verb: VerbDelete, Key: name(1, 2)}}
				r.Shuffle(len(ops), func(i, j int) { ops[i], ops[j] = ops[j], ops[i] })
				apply(t, m, Command{Op: OpTxn, Value: AppendTxn(nil, ops)})
			case n < 86:
				apply(t, m, NewSession(&Session{ID: session, Delete: session == "s0"}), Command{Op: OpLock, Key: name(1, 3), Session: session})
			case n < 92:
				apply(t, m, Command{Op: OpEndSession, Key: session})
			case full:
			case n < 97:
				m = throughSnapshot(t, m)
			case n < 98:
				apply(t, m, Command{Op: OpDeleteTree})
			default:
				apply(t, m, loadOf(t, "restore", machineOf(t, name(1, 3), "x", name(1, 3), "y"), 100)...)
			}
			now := m.Keyspace()
			states = append(states, now)
			for range 10 {
				prefix, first := name(0, 2), len(states)-1-r.IntN(min(len(states), 30))
				since, want := states[first].Index(prefix), entriesUnder(now, prefix)
				if states[first].Version(prefix) == now.Version(prefix) && !reflect.DeepEqual(entriesUnder(states[first], prefix), want) {
					t.Fatalf("seed %d, step %d: the keys under %q have changed, but not their version", seed, step, prefix)
				}
				if !now.HasChangesUnder(prefix, since) {
					refused++
					continue
				}
				got := entriesUnder(states[first+r.IntN(2)*r.IntN(len(states)-first)], prefix)
				for c := range now.Changes(prefix, since) {
					if !strings.HasPrefix(c.Key, prefix) || c.Kind == Written && c.ModifyIndex <= since {
						t.Fatalf("seed %d, step %d: %+v is not a change under %q since %d", seed, step, c, prefix, since)
					}
					applyChange(got, &c)
					if kinds[c.Kind]++; c.Session != "" {
						locked++
					}
				}
				if !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d, step %d: %q since %d (-want +got):\n%s", seed, step, prefix, since, cmp.Diff(want, got))
				}
			}
		}
		if full && m.state.Load().stone.evicted.n == 0 {
			t.Error("no tombstone was evicted")
		}
	}
	if min(kinds[Written], kinds[KeyDeleted], kinds[PrefixDeleted], refused, locked) < 100 {
		t.Errorf("too few cases: %v, %d without history, and %d locks", kinds, refused, locked)
	}
}

func TestChanges(t *testing.T) {
	put := func(key string) Command { return Command{Op: OpPut, Key: key} }
	del := func(key string) Command { return Command{Op: OpDelete, Key: key} }
	tree := func(key string) Command { return Command{Op: OpDeleteTree, Key: key} }
	for name, tc := range map[string]struct {
		cmds     []Command
		snapshot bool
		want     []string
	}{
		"elsewhere":           {cmds: []Command{put("b"), del("b"), del("a")}},
		"writes":              {cmds: []Command{put("a/y"), put("a/x"), put("a/y")}, want: []string{"+a/x", "+a/y"}},
		"recreated":           {cmds: []Command{del("a/x"), put("a/x")}, want: []string{"+a/x"}},
		"deletions first":     {cmds: []Command{put("a/b"), del("a/x")}, want: []string{"-a/x", "+a/b"}},
		"tree":                {cmds: []Command{tree("a/d"), put("a/d/2")}, want: []string{"*a/d", "+a/d/2"}},
		"tree, then its name": {cmds: []Command{tree("a/d"), put("a/d"), del("a/d")}, want: []string{"*a/d"}},
		"tree above":          {cmds: []Command{tree("a"), put("a/n")}, want: []string{"*a/", "+a/n"}},
		"key from a snapshot": {cmds: []Command{del("a/d"), del("a")}, snapshot: true, want: []string{"-a/d"}},
		"all keys":            {cmds: []Command{tree("")}, want: []string{"no history"}},
		"restore":             {cmds: loadOf(t, "r", machineOf(t, "a/x", ""), 100), want: []string{"no history"}},
		"migration":           {cmds: []Command{AdvanceQueries(1000)}, want: []string{"no history"}},
	} {
		m := New()
		apply(t, m, Command{Op: OpLevel, Index: LatestLevel()}, put("a"), put("a/d"), put("a/d/1"), put("a/x"))
		since := m.Index()
		if apply(t, m, tc.cmds...); tc.snapshot {
			m = throughSnapshot(t, m)
		}
		got := []string{"no history"}
		if k := m.Keyspace(); k.HasChangesSince(since) {
			got = nil
			for c := range k.Changes("a/", since) {
				got = append(got, map[ChangeKind]string{Written: "+", KeyDeleted: "-", PrefixDeleted: "*"}[c.Kind]+c.Key)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
