// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var allKeys = KeySpan{Prefix: true}

func newReverting(t testing.TB, maxBytes int64) *recording {
	r := newRecording(t, maxBytes)
	r.do(Command{Op: OpLevel, Index: revertLevel})
	return r
}

func (r *recording) plan(change api.ChangeID) Plan {
	r.t.Helper()
	p, err := r.History().PlanUndo(change, allKeys, Unpaced)
	if err != nil {
		r.t.Fatalf("change %v: %v", change, err)
	}
	return p
}

// inParts stages each difference by itself.
func inParts(r Revert, all []Difference) (cmds []Command) {
	for _, d := range all {
		r.Stage, r.Edits = "stage", []Edit{d.Edit()}
		cmds = append(cmds, r.Part())
		r.Offset++
	}
	r.Edits = nil
	return append(cmds, r.Commit())
}

// An undoModel has every state of a leader, next to a follower that keeps restarting from snapshots.
type undoModel struct {
	*recording
	rand     *rand.Rand
	follower *StateMachine
	steps    []modelStep
	keys     map[string]Entry
}

type modelStep struct {
	index   uint64
	token   string
	before  map[string]Entry
	after   map[string]Entry
	touched map[string]bool
	reverts bool
}

func entryText(all map[string]Entry, key string) string {
	e, exists := all[key]
	return fmt.Sprint(exists, e.Flags, string(e.Value))
}

func (m *undoModel) run(c Command) Result {
	entry := m.entry(c)
	a, errA := m.Apply(entry)
	b, errB := m.follower.Apply(entry)
	if errA != nil || errB != nil || a[0] != b[0] {
		m.t.Fatalf("%v gives %+v, %v, and on the follower %+v, %v", c.Op, a, errA, b, errB)
	}
	step := modelStep{index: m.Index(), token: c.Author.Accessor + "@" + c.Author.Node, before: m.keys, touched: map[string]bool{}}
	m.keys = map[string]Entry{}
	for e := range m.Keyspace().Entries("", "") {
		m.keys[e.Key] = e
	}
	for _, all := range []map[string]Entry{m.keys, step.before} {
		for key := range all {
			if m.keys[key].ModifyIndex != step.before[key].ModifyIndex {
				step.touched[key] = true
			}
		}
	}
	step.after, step.reverts = m.keys, c.Op == OpRevert
	m.steps = append(m.steps, step)
	return a[0]
}

// noise omits transactions, whose writes can cancel out unseen.
func (m *undoModel) noise() {
	if c := randomChange(m.rand); c.Op != OpTxn {
		m.run(c)
	}
}

// lastTouch returns the last of some steps that has changed a key with the token of the first. ok is false unless the key is as
// that step has left it, no session has held it since, and no client has deleted it since.
func (m *undoModel) lastTouch(key string, first, last int) (step int, ok bool) {
	_, exists := m.keys[key]
	isNewest := true
	for i := len(m.steps) - 1; i >= first; i-- {
		switch s := m.steps[i]; {
		case !s.touched[key]:
		case i <= last && s.token == m.steps[first].token:
			return i, entryText(s.after, key) == entryText(m.keys, key)
		case s.before[key].Session != "", s.after[key].Session != "", isNewest && !exists && !s.reverts:
			return 0, false
		default:
			isNewest = false
		}
	}
	return 0, false
}

// undone returns a key as an undo of steps must leave it. A session's key and one that has another value now stay as they are.
func (m *undoModel) undone(key string, first, last int) string {
	state := m.keys
	newest, ok := m.lastTouch(key, first, last)
	for i := newest; ok && i >= first && state[key].Session == ""; i-- {
		s := m.steps[i]
		if !s.touched[key] {
			continue
		}
		if s.token != m.steps[first].token {
			break
		}
		state = s.before
	}
	if state[key].Session != "" {
		state = m.keys
	}
	return entryText(state, key)
}

// undo undoes some recent steps among other commands, and returns how many keys it has changed.
func (m *undoModel) undo(t *testing.T, complete bool) uint64 {
	first := len(m.steps) - 1 - m.rand.IntN(30)
	last := min(first+m.rand.IntN(3)*10, len(m.steps)-1)
	plan, err := m.History().PlanUndo(api.ChangeID{First: m.steps[first].index, Last: m.steps[last].index}, allKeys, Unpaced)
	if len(m.steps[first].touched) == 0 || err != nil && !complete {
		return 0
	}
	if err != nil || complete && len(plan.Unrecorded) > 0 {
		t.Fatalf("%v, with the gaps %v", err, plan.Unrecorded)
	}
	want := map[string]string{}
	for _, s := range m.steps[first : last+1] {
		for key := range s.touched {
			want[key] = m.undone(key, first, last)
		}
	}
	cmds := slices.Collect(Revert{Index: plan.Index}.Commands(plan.Differences))
	if m.rand.IntN(3) > 0 {
		cmds = inParts(Revert{Index: plan.Index}, plan.Differences)
	}
	planned := len(m.steps)
	var res Result
	for _, c := range cmds {
		m.noise()
		if m.rand.IntN(10) == 0 {
			m.follower = throughSnapshot(t, m.follower)
		}
		res = m.run(c)
	}
	commit := m.steps[len(m.steps)-1]
	for _, s := range m.steps[planned : len(m.steps)-1] {
		maps.DeleteFunc(want, func(key, _ string) bool { return s.touched[key] })
	}
	for key := range commit.touched {
		index := m.Keyspace().Get(key).Index
		if _, allowed := want[key]; !allowed || index != res.Index || m.keys[key].CreateIndex > index || m.Keyspace().Index(key) != index {
			t.Fatalf("the undo at %d has changed %q (allowed: %t), whose index is %d", res.Index, key, allowed, index)
		}
	}
	for key, text := range want {
		// With gaps, an undo may stop at a later write of a range.
		exact := complete && res.OK || commit.touched[key] && first == last
		if got := entryText(m.keys, key); exact && got != text {
			t.Fatalf("%q is %.20q, want %.20q; skips %v", key, got, text, plan.Skips)
		}
	}
	done, _ := DecodeReverted(res.Message)
	if int(done.Total()) != len(commit.touched) || res.OK && int(done.Total()+done.Skipped) != len(plan.Differences) {
		t.Fatalf("the result is %+v, but the undo has changed %v", done, commit.touched)
	}
	return done.Total()
}

// The test fails if a draft misses a write, if the state machine overwrites a newer key, or if a snapshot lacks the stage.
func TestUndoMatchesModel(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			complete := seed%2 == 0
			m := &undoModel{recording: newReverting(t, []int64{1 << 30, 60 << 10}[seed%2]), rand: rand.New(rand.NewPCG(seed, 16))}
			m.follower = throughSnapshot(t, m.StateMachine)
			var changed uint64
			for step := range 1200 {
				m.noise()
				if step > 50 && step%6 == 0 {
					changed += m.undo(t, complete)
				}
				if step%100 == 99 && !complete {
					m.run(PurgeHistory(KeySpan{Key: randomName(m.rand, 2), Prefix: true}))
				}
			}
			restarted := throughSnapshot(t, m.follower)
			if !bytes.Equal(encodedState(t, m.StateMachine), encodedState(t, restarted)) || m.Keys() != restarted.Keys() ||
				m.Bytes() != restarted.Bytes() || m.History().Usage() != restarted.History().Usage() {
				t.Error("the replicas differ")
			}
			if changed < 50 {
				t.Errorf("only %d keys were changed", changed)
			}
		})
	}
}

func TestUndoNamesWhatTheHistoryLacks(t *testing.T) {
	sweep := Command{Op: OpDeleteTree, Key: "a/"}
	txn := Command{Op: OpTxn, Value: AppendTxn(nil, []TxnOp{{Verb: VerbDelete, Key: "a/1"}, {Verb: VerbDelete, Key: "a/s1"}, {Verb: VerbSet, Key: "a/s2"}})}
	for name, tc := range map[string]struct {
		policy  HistoryPolicy
		mistake Command
		keys    int
		want    []KeySpan
	}{
		"nothing":              {HistoryPolicy{MaxBytes: 1 << 20}, txn, 3, nil},
		"an excluded prefix":   {HistoryPolicy{MaxBytes: 1 << 20, Exclude: []string{"a/s"}}, sweep, 1, []KeySpan{{Key: "a/s", Prefix: true}}},
		"excluded keys":        {HistoryPolicy{MaxBytes: 1 << 20, Exclude: []string{"a/s"}}, txn, 1, []KeySpan{{Key: "a/s1"}, {Key: "a/s2"}}},
		"too large a deletion": {HistoryPolicy{MaxBytes: 4 << 10}, sweep, 0, []KeySpan{{Key: "a/", Prefix: true}}},
		"no history":           {HistoryPolicy{}, sweep, 0, []KeySpan{{Key: "a/", Prefix: true}}},
	} {
		m := newReverting(t, 1<<20)
		tc.policy.Room = math.MaxInt64
		m.do(setKey("a/1", string(make([]byte, 8<<10))), setKey("a/s1", "1"), setKey("a/s2", "2"), SetHistory(tc.policy, m.now, time.Time{}))
		keeps := m.History().KeepsDeletion("a/", Unpaced)
		p := m.plan(api.ChangeAt(m.do(tc.mistake).Index))
		if d := cmp.Diff(tc.want, p.Unrecorded); d != "" || len(p.Differences) != tc.keys || keeps != (tc.want == nil) {
			t.Errorf("%s: %d keys, forecast %t, %s", name, len(p.Differences), keeps, d)
		}
	}
}

// Three runs create, overwrite and delete keys in turn. Each undo makes the previous run the one that can be undone.
func TestUndoOneMistakeAfterAnother(t *testing.T) {
	for _, staged := range []bool{false, true} {
		m := newReverting(t, 1<<20)
		m.do(setKey("a", "good"), setKey("b", "good"), setKey("d/1", "good"))
		var changes []api.ChangeID
		var states []map[string]string
		for _, cmds := range [][]Command{
			{setKey("a", "wrong"), {Op: OpDelete, Key: "b"}, setKey("c", "wrong"), setKey("d/1", "wrong")},
			{setKey("a", "worse"), setKey("b", "worse"), setKey("c", "worse"), {Op: OpDeleteTree, Key: "d/"}},
			{{Op: OpDeleteTree}},
		} {
			m.now = m.now.Add(time.Minute)
			states = append(states, m.content())
			changes = append(changes, api.ChangeID{First: m.Index() + 1, Last: m.do(cmds...).Index})
		}
		for i, change := range slices.Backward(changes) {
			if run := m.History().RunOf(change, KeySpan{Key: "a"}, KeySpan{Key: "a"}, Unpaced); run == nil || run.Undo == nil {
				t.Errorf("the undo of run %d is not offered: %+v", i, run)
			}
			p := m.plan(change)
			cmds := slices.Collect(Revert{Index: p.Index}.Commands(p.Differences))
			if staged {
				cmds = inParts(Revert{Index: p.Index}, p.Differences)
			}
			m.do(cmds...)
			if diff := cmp.Diff(states[i], m.content()); diff != "" || len(p.Skips) > 0 {
				t.Fatalf("the undo of run %d skips %v: %s", i, p.Skips, diff)
			}
		}
	}
}

func TestUndoOfABurstKeepsOtherWrites(t *testing.T) {
	for _, token := range []string{"", "00000000-0000-0000-0000-000000000002"} {
		m := newReverting(t, 1<<20)
		m.do(setKey("a", "1"), setKey("b", "1"))
		web, db := Author{Accessor: token, Node: "web"}, Author{Accessor: token, Node: "db"}
		first := m.do(Command{Op: OpDelete, Key: "a", Author: web}).Index
		m.do(Command{Op: OpDelete, Key: "b", Author: db}, Command{Op: OpPut, Key: "c", Author: web})
		change, err := api.ParseChangeID(api.ChangeID{First: first, Last: m.Index(), Deletions: true}.String())
		if p := m.plan(change); err != nil || len(p.Differences) != 1 || p.Differences[0].Key != "a" {
			t.Errorf("token %q: %+v, %v", token, p, err)
		}
	}
}

func TestUndoLeavesNoRecordedChangeToABackup(t *testing.T) {
	m := newReverting(t, 1<<20)
	m.do(setKey("a/1", "1"), setKey("a/2", "1"))
	first := m.do(Command{Op: OpDeleteTree, Key: "a/"}).Index
	m.do(SetHistory(HistoryPolicy{}, m.now, time.Time{}))
	m.do(SetHistory(HistoryPolicy{MaxBytes: 1 << 20, Room: math.MaxInt64}, m.now, time.Time{}))
	last := m.do(setKey("b", "of another token")).Index
	m.do(setKey("a/2", "2"), Command{Op: OpDelete, Key: "a/2"})
	p := m.plan(api.ChangeID{First: first, Last: last})
	want := []api.KVSkip{{Key: "a/2", Reason: api.KVSkipWritten}, {Key: "b", Reason: api.KVSkipUncertain}}
	if !slices.Equal(p.Skips, want) || !slices.Equal(p.Unrecorded, []KeySpan{{Key: "a/", Prefix: true}}) {
		t.Errorf("got %+v", p)
	}
}

func TestStageOfAClient(t *testing.T) {
	m := newReverting(t, 1<<20)
	part := func(name string) Result {
		return m.do(Revert{Stage: name, Yields: true, Edits: []Edit{{Key: []byte("k")}}}.Part())
	}
	commit := func(at uint64) bool { return m.do(Revert{Stage: "s", Offset: 1, StagedAt: at}.Commit()).OK }
	part("abandoned")
	m.now = m.now.Add(time.Minute)
	before := m.Index()
	staged := part("s")
	if part("other").OK {
		t.Error("an active stage was displaced")
	}
	if commit(before) || !commit(staged.Index) {
		t.Error("the commit is not bound to the last part")
	}
	if got := (Revert{StagedAt: 9, Yields: true}).Commit().Value; !bytes.Equal(got, []byte{6, 9}) {
		t.Errorf("the format has changed to %v", got)
	}
}

func TestGuardOfARevert(t *testing.T) {
	for name, tc := range map[string]struct {
		afterPlan Command
		refused   bool
	}{
		"a write elsewhere":           {setKey("b", "1"), false},
		"an excepted key is written":  {setKey("a/x", "1"), false},
		"a lock is acquired":          {Command{Op: OpLock, Key: "a/lock", Session: "s"}, false},
		"a longer name is written":    {setKey("a/xy", "1"), true},
		"an edited key is written":    {setKey("a/k", "3"), true},
		"an edited key is locked":     {Command{Op: OpLock, Key: "a/k", Session: "s"}, true},
		"an unchanged key is deleted": {Command{Op: OpDelete, Key: "a/same"}, true},
	} {
		m := newReverting(t, 1<<20)
		m.do(NewSession(&Session{ID: "s"}), setKey("a/k", "1"), setKey("a/same", "1"), Command{Op: OpLock, Key: "a/leader", Session: "s"})
		at, keys := m.clock(), KeySelection{Keys: KeySpan{Key: "a/", Prefix: true}, ExceptKeys: []string{"a/x"}}
		m.do(setKey("a/k", "2"), Command{Op: OpDelete, Key: "a/leader"})
		p, _ := m.History().PlanRestore(keys, at, Unpaced)
		cmds := inParts(Revert{Index: p.Index, Guard: &keys}, p.Differences)
		res, got := m.do(cmds[0], tc.afterPlan, cmds[1]), m.content()
		if res.OK == tc.refused || (got["a/k"] == "1#0") == tc.refused || got["a/leader"] != "" || m.StageBytes() > 0 {
			t.Errorf("%s: %+v, and the keys are %v", name, res, got)
		}
	}
}

// The commit must not do the work of its keys. Their record must be complete, and obey a purge.
func TestLargeUndo(t *testing.T) {
	m := newReverting(t, 1<<30)
	m.fill("a/", 5*MaxEdits, []byte("hunter"))
	contents := []map[string]string{m.content(), {}}
	res := m.do(Command{Op: OpDeleteTree, Key: "a/"})
	for round := range 4 {
		p := m.plan(api.ChangeAt(res.Index))
		cmds := slices.Collect(Revert{Index: p.Index, Stage: "s"}.Commands(p.Differences))
		pending := [][]Command{cmds[:len(cmds)-1], cmds[len(cmds)-1:]}
		allocations := testing.AllocsPerRun(1, func() { // it counts only the second call
			res = m.do(pending[0]...)
			pending = pending[1:]
		})
		done, err := DecodeReverted(res.Message)
		if err != nil || done.Final || allocations > MaxEdits || !maps.Equal(contents[round%2], m.content()) {
			t.Fatalf("round %d: %+v, %v, with %v allocations and %d keys", round, done, err, allocations, m.Keys())
		}
	}
	p := m.plan(api.ChangeAt(res.Index))
	m.do(inParts(Revert{Index: p.Index}, p.Differences[:1])[0])
	for digit := range 10 {
		m.do(PurgeHistory(KeySpan{Key: fmt.Sprint("a/", digit), Prefix: true}))
	}
	if bytes.Contains(encodedState(t, m.StateMachine), []byte("hunter")) {
		t.Error("a purge leaves the value")
	}
}

func TestAbandonedStageExpires(t *testing.T) {
	m := newReverting(t, 1<<20)
	m.do(Revert{Stage: "s", Edits: []Edit{{Key: []byte("k")}}}.Part())
	m.now = m.now.Add(time.Hour)
	if res := m.do(setKey("other", ""), Revert{Stage: "s", Offset: 1}.Commit()); res.Code != CodeNoLoad || m.Keys() != 1 {
		t.Errorf("%+v, with the keys %v", res, m.content())
	}
}

// Level 16 adds reverts, the stage, and the record of a staged revert.
func TestGoldenRevert(t *testing.T) {
	m := newReverting(t, 1<<20)
	m.do(setKey("a/1", "old"), setKey("a/2", "old"))
	r := Revert{Index: m.Index(), Guard: &KeySelection{Keys: KeySpan{Key: "a/", Prefix: true}, Except: []string{"a/x"}, ExceptKeys: []string{"a/y"}}}
	write := func(key string) Difference {
		return Difference{Key: key, Past: &Version{Key: []byte(key), Value: []byte("new"), Flags: 7}}
	}
	committed := inParts(r, []Difference{{Key: "a/1"}, write("a/2"), write("a/3")})
	pending := inParts(r, []Difference{write("a/2"), write("b")})
	entry := m.entry(slices.Concat(committed, pending[:2])...)
	golden(t, "batch.level16.golden", entry)
	if _, err := m.Apply(entry); err != nil || m.Keys() != 2 || m.StageBytes() == 0 {
		t.Fatalf("%v, with the keys %v", err, m.content())
	}
	golden(t, "snapshot.level16.golden", snapshotOf(t, throughSnapshot(t, m.StateMachine)))
}

// BenchmarkUndoCommit is how long the state machine takes for the last command of an undo of a million keys.
func BenchmarkUndoCommit(b *testing.B) {
	m := newReverting(b, 256<<20)
	m.fill("users/", 1_000_000, make([]byte, 48))
	var commit time.Duration
	for b.Loop() {
		p := m.plan(api.ChangeAt(m.do(Command{Op: OpDeleteTree, Key: "users/"}).Index))
		for c := range (Revert{Index: p.Index, Stage: "s"}).Commands(p.Differences) {
			start := time.Now()
			m.do(c)
			commit = time.Since(start)
		}
	}
	b.ReportMetric(float64(commit.Microseconds())/1000, "ms-commit")
}
