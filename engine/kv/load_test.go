// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// loadOf returns the commands that replace a state machine's keys with those of from.
func loadOf(t interface {
	Helper()
	Fatal(...any)
}, name string, from *StateMachine, size int,
) []Command {
	t.Helper()
	e := from.Export()
	defer e.Close()
	var cmds []Command
	n, sum := uint64(0), uint32(0)
	for more := true; more; {
		var piece []byte
		var err error
		if piece, more, err = e.Next(nil, size); err != nil {
			t.Fatal(err)
		}
		cmds = append(cmds, Command{Op: OpLoad, Key: name, Index: n, Value: piece})
		for r := (wire.Reader{Rest: piece}); len(r.Rest) > 0; n++ {
			r.Bytes()
		}
		sum = LoadSum(sum, piece)
	}
	return append(cmds, Command{Op: OpSwitch, Key: name, Index: n, Value: AppendLoadSum(nil, sum)})
}

func machineOf(t *testing.T, pairs ...string) *StateMachine {
	t.Helper()
	m := New()
	for i := 0; i < len(pairs); i += 2 {
		apply(t, m, Command{Op: OpPut, Key: pairs[i], Value: []byte(pairs[i+1]), Flags: 7})
	}
	return m
}

// contents formats all keys with their values.
func contents(m *StateMachine) string {
	var b strings.Builder
	for _, e := range m.Read(Query{Kind: QueryList}).Entries {
		fmt.Fprintf(&b, "%s=%s ", e.Key, e.Value)
	}
	return b.String()
}

// TestLoadSessions checks that sessions and locks are exported, and are active again after a restore.
func TestLoadSessions(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: LatestLevel()}, NewSession(&Session{ID: "s", Node: "a"}), NewSession(&Session{ID: "t", Delete: true}),
		Command{Op: OpPut, Key: "free"}, Command{Op: OpLock, Key: "k", Value: []byte("v"), Session: "s"}, Command{Op: OpLock, Key: "l", Session: "t"})
	e := m.Export()
	defer e.Close()
	keys, more, err := e.Next(nil, 1<<20)
	if err != nil || more || int64(len(keys)) != e.Size || e.Keys != 3 {
		t.Fatalf("%d bytes for %d keys, %d were announced; %v", len(keys), e.Keys, e.Size, err)
	}
	const elements = 7 // two sessions, two locks, three keys
	to := New()
	apply(t, to, NewSession(&Session{ID: "old"}), Command{Op: OpLock, Key: "old", Session: "old"})
	apply(t, to, Command{Op: OpLoad, Key: "id", Value: keys})
	to = throughSnapshot(t, to)
	if res := apply(t, to, Command{Op: OpSwitch, Key: "id", Index: elements, Value: AppendLoadSum(nil, LoadSum(0, keys))})[0]; !res.OK {
		t.Fatal(res.Message)
	}
	to = throughSnapshot(t, to)
	if got := to.Sessions(""); len(got) != 2 || got[0].ID != "s" || got[0].Node != "a" || got[0].CreateIndex != to.Index() {
		t.Errorf("sessions %+v", got)
	}
	if to.Keys() != 3 {
		t.Errorf("%d keys", to.Keys())
	}
	if a := to.Read(Query{Kind: QueryGet, Key: "k"}); a.Entries[0].Session != "s" || a.Entries[0].LockIndex != 1 {
		t.Errorf("the lock is %+v", a.Entries[0])
	}
	apply(t, to, Command{Op: OpEndSession, Key: "t"}, Command{Op: OpEndSession, Key: "s"})
	if a := to.Read(Query{Kind: QueryList}); len(a.Entries) != 2 || a.Entries[1].Session != "" {
		t.Errorf("after the end of the sessions: %+v", a.Entries)
	}
}

func TestLoad(t *testing.T) {
	backup := machineOf(t, "a", "1", "d/b", "2", "d/c", "3")
	m := machineOf(t, "a", "old", "d/x", "old", "z", "old")
	threshold := "77ms"
	apply(t, m, Command{Op: OpSettings, Settings: map[string]*string{settings.UnhealthyOpThreshold: &threshold}})
	retried := Command{ID: ID{Origin: 9, Seq: 1, Floor: 1}, Op: OpPut, Key: "d/x", Value: []byte("once")}
	first := apply(t, m, retried)[0]
	old, list := contents(m), m.Scan(Query{Kind: QueryKeys})
	defer list.Close()
	before := m.Read(Query{Kind: QueryList, Key: "d/"}).Index

	cmds := loadOf(t, "r1", backup, 1)
	for _, c := range cmds[:len(cmds)-1] {
		if res := apply(t, m, c)[0]; !res.OK {
			t.Fatal(res.Message)
		}
		if got := contents(m); got != old {
			t.Fatalf("before the switch there are %s", got)
		}
	}
	apply(t, m, Command{Op: OpPut, Key: "late", Value: []byte("lost")})
	res := apply(t, m, cmds[len(cmds)-1])[0]
	if got := contents(m); !res.OK || got != "a=1 d/b=2 d/c=3 " || m.Keys() != 3 {
		t.Fatalf("afterwards there are %s: %+v", got, res)
	}
	want := []Entry{{Key: "a", Value: []byte("1"), Flags: 7, CreateIndex: res.Index, ModifyIndex: res.Index}}
	if d := cmp.Diff(want, m.Read(Query{Kind: QueryGet, Key: "a"}).Entries); d != "" {
		t.Error(d)
	}
	for _, prefix := range []string{"", "d/", "gone/"} {
		if got := m.Read(Query{Kind: QueryList, Key: prefix}).Index; got != res.Index || got <= before {
			t.Errorf("the index of %q is %d, of the switch %d", prefix, got, res.Index)
		}
	}
	if got := m.Settings().Set[settings.UnhealthyOpThreshold]; got != threshold {
		t.Errorf("the setting is %q", got)
	}
	if again := apply(t, m, retried)[0]; again != first || contents(m) != "a=1 d/b=2 d/c=3 " {
		t.Errorf("a write that is sent again gets %+v, and there are %s", again, contents(m))
	}
	if a, _, err := list.Next(1 << 20); err != nil || strings.Join(a.Keys, " ") != "a d/x z" {
		t.Errorf("a list from before has %v, %v", a.Keys, err)
	}
	// Restored keys can be written like any others.
	if r := apply(t, m, Command{Op: OpCAS, Key: "a", Index: res.Index, Value: []byte("new")})[0]; !r.OK {
		t.Error("CAS with the index of a restored key failed")
	}
	if e := m.Read(Query{Kind: QueryGet, Key: "a"}).Entries[0]; e.CreateIndex != res.Index {
		t.Errorf("created at %d, switched at %d", e.CreateIndex, res.Index)
	}
}

// TestLoadRefused checks that a load that does not match its OpSwitch changes nothing.
func TestLoadRefused(t *testing.T) {
	backup := machineOf(t, "a", "1", "b", "2")
	whole := loadOf(t, "r", backup, 1)
	first, second, end := whole[0], whole[1], whole[len(whole)-1]
	with := func(c Command, change func(*Command)) Command { change(&c); return c }
	for name, cmds := range map[string][]Command{
		"a part is missing":              {first, end},
		"the first is missing":           {second, end},
		"another sum":                    {first, second, with(end, func(c *Command) { c.Value = []byte("1234") })},
		"no sum":                         {first, second, with(end, func(c *Command) { c.Value = nil })},
		"another load's name":            {first, second, with(end, func(c *Command) { c.Key = "x" })},
		"another load started meanwhile": {first, with(first, func(c *Command) { c.Key = "x" }), second, end},
		"not in order":                   {with(second, func(c *Command) { c.Index = 0 }), with(first, func(c *Command) { c.Index = 1 }), end},
		"no keys":                        {with(first, func(c *Command) { c.Value = []byte("any bytes") }), end},
		"twice":                          {first, second, with(end, func(c *Command) { c.Index = 0 }), end},
	} {
		m := machineOf(t, "k", "v")
		var last Result
		for _, c := range cmds {
			last = apply(t, m, c)[0]
		}
		if last.OK || last.Code != CodeNoLoad || last.Message == "" || contents(m) != "k=v " {
			t.Errorf("%s: %+v, and there are %s", name, last, contents(m))
		}
		if m.Err() != nil {
			t.Errorf("%s: %v", name, m.Err())
		}
	}
	m := New()
	if res := apply(t, m, first, first, second, second, end); !res[4].OK || contents(m) != "a=1 b=2 " {
		t.Errorf("parts that are sent again: %+v", res)
	}
}

// TestLoadIsForgotten checks that an abandoned load is eventually discarded.
func TestLoadIsForgotten(t *testing.T) {
	m := machineOf(t)
	cmds := loadOf(t, "r", machineOf(t, "a", "1"), 1<<20)
	apply(t, m, cmds[0])
	barriers := make([]Command, loadIdle)
	for i := range barriers {
		barriers[i].Op = OpBarrier
	}
	apply(t, m, barriers...)
	if m.state.Load().load == nil {
		t.Error("the load was discarded too early")
	}
	apply(t, m, barriers[0])
	if m.state.Load().load != nil {
		t.Error("the load was not discarded")
	}
	if res := apply(t, m, cmds[1])[0]; res.OK {
		t.Error("the switch to a discarded load succeeded")
	}
}

// TestLoadOnReplicas checks that replicas agree at every step of a load, however commands are batched and whether or
// not a replica was restored from a snapshot.
func TestLoadOnReplicas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		key := func() string { return fmt.Sprint("k", rng.IntN(20)) }
		var cmds []Command
		for i := range 3 {
			backup := New()
			for range rng.IntN(10) {
				if _, err := backup.Apply(AppendBatch(nil, Command{Op: OpPut, Key: key(), Value: []byte(key())})); err != nil {
					t.Fatal(err)
				}
			}
			for _, c := range loadOf(t, fmt.Sprint("r", i%2), backup, 1+rng.IntN(40)) {
				cmds = append(cmds, c)
				switch rng.IntN(6) {
				case 0:
					cmds = append(cmds, Command{Op: OpPut, Key: key(), Value: []byte("new")})
				case 1:
					cmds = append(cmds, Command{Op: OpDeleteTree, Key: "k1"})
				case 2:
					cmds = cmds[:len(cmds)-1] // lost in transit
				}
			}
		}
		whole, parts := New(), New()
		for len(cmds) > 0 {
			n := 1 + rng.IntN(len(cmds))
			entry := AppendBatch(nil, cmds[:n]...)
			one, err := whole.Apply(entry)
			if err != nil {
				t.Fatal(err)
			}
			var each []Result
			for _, c := range cmds[:n] {
				if rng.IntN(4) == 0 {
					parts = throughSnapshot(t, parts)
				}
				res, err := parts.Apply(AppendBatch(nil, c))
				if err != nil {
					t.Fatal(err)
				}
				each = append(each, res...)
			}
			cmds = cmds[n:]
			if d := cmp.Diff(one, each); d != "" {
				t.Fatal(d)
			}
			var a, b bytes.Buffer
			_, _ = whole.Snapshot().WriteTo(&a) // writes to memory cannot fail
			_, _ = parts.Snapshot().WriteTo(&b)
			if !bytes.Equal(a.Bytes(), b.Bytes()) {
				t.Fatalf("the replicas differ:\n%q\n%q", a.Bytes(), b.Bytes())
			}
			if whole.Keys() != parts.Keys() || whole.state.Load().bytes != parts.state.Load().bytes {
				t.Fatalf("%d keys of %d bytes, and %d of %d", whole.Keys(), whole.state.Load().bytes, parts.Keys(), parts.state.Load().bytes)
			}
		}
	})
}

// TestGoldenLoad pins the formats of a load in logs and snapshots.
func TestGoldenLoad(t *testing.T) {
	cmds := loadOf(t, "r", machineOf(t, "a", "1", "b", "2"), 1<<20)
	golden(t, "batch.load.golden", AppendBatch(nil, cmds...))
	m := machineOf(t, "k", "v")
	apply(t, m, Command{Op: OpLevel, Index: 2}, cmds[0])
	var snap bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&snap); err != nil {
		t.Fatal(err)
	}
	golden(t, "snapshot.load.golden", snap.Bytes())
}

// TestLoadIntoEmptyPartition checks that a load that requires an empty partition is rejected if a key exists.
func TestLoadIntoEmptyPartition(t *testing.T) {
	backup := machineOf(t, "a", "1")
	into := func(before ...string) (*StateMachine, Result) {
		m := machineOf(t, before...)
		cmds := loadOf(t, "r1", backup, 1<<20)
		last := &cmds[len(cmds)-1]
		last.Value = AppendOnlyEmpty(last.Value)
		var res Result
		for _, c := range cmds {
			res = apply(t, m, c)[0]
		}
		return m, res
	}
	if m, res := into(); !res.OK || contents(m) != "a=1 " {
		t.Errorf("into nothing: %+v, %s", res, contents(m))
	}
	if m, res := into("z", "new"); res.OK || contents(m) != "z=new " {
		t.Errorf("over a key: %+v, %s", res, contents(m))
	}
}
