// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var historyEpoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// A recording is a state machine with a history, and the clock of its leader.
type recording struct {
	*StateMachine
	t   testing.TB
	now time.Time
}

func newRecording(t testing.TB, maxBytes int64) *recording {
	t.Helper()
	r := &recording{StateMachine: New(), t: t, now: historyEpoch}
	r.do(Command{Op: OpLevel, Index: formatlevel.V14}, SetHistory(HistoryPolicy{MaxBytes: maxBytes, Room: math.MaxInt64}, r.now, time.Time{}))
	return r
}

// entry builds a log entry as a leader does, a millisecond after the last one.
func (r *recording) entry(cmds ...Command) []byte {
	r.now = r.now.Add(time.Millisecond)
	entry := r.AppendHeader(nil)
	StampBatch(entry, r.now)
	for i := range cmds {
		entry = AppendCommand(entry, &cmds[i])
	}
	return entry
}

// do applies an entry and returns its last result.
func (r *recording) do(cmds ...Command) Result {
	r.t.Helper()
	results, err := r.Apply(r.entry(cmds...))
	if err != nil {
		r.t.Fatal(err)
	}
	return results[len(results)-1]
}

// each applies the commands for 0 to n-1, in entries of 64.
func (r *recording) each(n int, cmds func(i int) []Command) {
	r.t.Helper()
	var entry []Command
	for i := range n {
		entry = append(entry, cmds(i)...)
		if len(entry) >= 64 || i == n-1 {
			r.do(entry...)
			entry = nil
		}
	}
}

func (r *recording) fill(prefix string, n int, value []byte) {
	r.each(n, func(i int) []Command { return []Command{{Op: OpPut, Key: fmt.Sprint(prefix, i), Value: value}} })
}

func (r *recording) clock() time.Time { return r.History().Usage().Clock }

// content returns the value and the flags of each key.
func (r *recording) content() map[string]string {
	all := map[string]string{}
	for e := range r.Keyspace().Entries("", "") {
		all[e.Key] = fmt.Sprint(string(e.Value), "#", e.Flags)
	}
	return all
}

func prefixAt(prefix string, at time.Time) RestorePoint {
	return RestorePoint{Keys: KeySpan{Key: prefix, Prefix: true}, At: at}
}

func setKey(key, value string) Command { return Command{Op: OpPut, Key: key, Value: []byte(value)} }

func (p *RestorePoint) selects(key string) bool {
	return p.Keys.Has([]byte(key)) && !slices.ContainsFunc(p.Except, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

func randomName(r *rand.Rand, shortest int) string {
	name := make([]byte, shortest+r.IntN(5-shortest))
	for i := range name {
		name[i] = "ab/"[r.IntN(3)]
	}
	return string(name)
}

// randomChange draws from every command that changes keys.
func randomChange(r *rand.Rand) Command {
	key, session := randomName(r, 1), fmt.Sprint("s", r.IntN(2))
	value := bytes.Repeat([]byte{byte('0' + r.IntN(10))}, []int{0, 1, 1, 40, 3000}[r.IntN(5)])
	var ops []TxnOp
	for range 1 + r.IntN(4) {
		verbs := []Verb{VerbSet, VerbSet, VerbSet, VerbDelete, VerbDeleteTree, VerbCheckNotExists}
		ops = append(ops, TxnOp{Verb: verbs[r.IntN(len(verbs))], Key: randomName(r, 2), Value: value})
	}
	write := Command{Op: OpPut, Key: key, Value: value, Flags: r.Uint64N(2)}
	choices := []Command{
		write, write, write, write, write, write,
		{Op: OpPut, Key: "a/b", Value: value},
		{Op: OpCAS, Key: key, Value: value},
		{Op: OpDelete, Key: key},
		{Op: OpDeleteTree, Key: randomName(r, min(r.IntN(12), 2))},
		{Op: OpTxn, Value: AppendTxn(nil, ops)},
		{Op: OpLock, Key: key, Value: value, Session: session},
		{Op: OpUnlock, Key: key, Session: session},
		NewSession(&Session{ID: session, Delete: r.IntN(2) == 0}),
		{Op: OpEndSession, Key: session},
	}
	c := choices[r.IntN(len(choices))]
	c.Author = Author{Accessor: []string{"", "token"}[r.IntN(2)], Node: "n"}
	return c
}

// A pastState is all keys from a time on.
type pastState struct {
	at   time.Time
	keys map[string]string
}

// TestRestoreMatchesModel restores random keys to random times, and compares the result with copies of all earlier states. The
// leader's clock jumps, the limits change, and a follower keeps restarting from snapshots.
//
// It fails if an eviction, a purge or an omitted sweep leaves no gap, or if any way to change a key is not recorded.
func TestRestoreMatchesModel(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	for seed := range uint64(9) {
		r, ample := rand.New(rand.NewPCG(seed, 14)), seed%3 == 0
		leader := newRecording(t, []int64{1 << 30, 400 << 10, 40 << 10}[seed%3])
		follower := throughSnapshot(t, leader.StateMachine)
		states := []pastState{{leader.clock(), nil}}
		do := func(c Command) Result {
			entry := leader.entry(c)
			a, errA := leader.Apply(entry)
			b, errB := follower.Apply(entry)
			if errA != nil || errB != nil || a[0] != b[0] {
				t.Fatalf("seed %d: %v gives %+v, %v, and on the follower %+v, %v", seed, c.Op, a, errA, b, errB)
			}
			states = append(states, pastState{leader.clock(), leader.content()})
			return a[0]
		}
		restored := 0
		for step := range 1500 {
			switch n := r.IntN(200); {
			case n < 20:
				if checkRandomRestore(t, r, leader, states, ample, do) {
					restored++
				}
			case n < 22:
				leader.now = leader.now.Add(time.Duration(r.IntN(400)-200) * time.Millisecond)
			case n < 23:
				source := newRecording(t, 1)
				source.do(setKey(randomName(r, 1), "loaded"), setKey(randomName(r, 1), "1"))
				for _, c := range loadOf(t, "load", source.StateMachine, 1) {
					do(c)
				}
			case n < 24 && !ample:
				do(PurgeHistory(KeySpan{Key: randomName(r, 2), Prefix: r.IntN(2) == 0}))
			case n < 26 && !ample:
				policy := leader.History().Policy()
				policy.Exclude = []string{randomName(r, 2)}[:r.IntN(2)]
				policy.Room = []int64{math.MaxInt64, math.MaxInt64, 60 << 10}[r.IntN(3)]
				do(SetHistory(policy, leader.now, states[r.IntN(len(states))/2].at))
			default:
				do(randomChange(r))
			}
			const emptyTrees = 1 << 10
			if u := leader.History().Usage(); u.Bytes > u.Limit+emptyTrees && !u.Oldest.IsZero() {
				t.Fatalf("seed %d, step %d: the history has %d bytes, and its limit is %d", seed, step, u.Bytes, u.Limit)
			}
			if step%50 == 49 {
				if !bytes.Equal(encodedState(t, leader.StateMachine), encodedState(t, follower)) || leader.History().Usage() != follower.History().Usage() {
					t.Fatalf("seed %d, step %d: the replicas differ", seed, step)
				}
				follower = throughSnapshot(t, follower)
			}
		}
		if restored < 10 {
			t.Errorf("seed %d: only %d restores changed a key", seed, restored)
		}
	}
}

// checkRandomRestore reports whether the restore has changed a key.
func checkRandomRestore(t *testing.T, r *rand.Rand, m *recording, states []pastState, ample bool, do func(Command) Result) bool {
	t.Helper()
	back := r.IntN(min(len(states), []int{20, 200, 2000}[r.IntN(3)]))
	p := RestorePoint{Keys: KeySpan{Key: randomName(r, 0), Prefix: true}, At: states[len(states)-1-back].at.Add(-time.Duration(r.IntN(2)) * time.Microsecond)}
	switch n := r.IntN(5); {
	case n == 0:
		p.Except = []string{p.Keys.Key + randomName(r, 1)[:1]}
	case n == 1 && p.Keys.Key != "":
		p.Keys.Prefix = false
	}
	before := m.content()
	if gaps, earliest := m.History().Gaps(p, Unpaced); len(gaps) > 0 {
		if ample && !p.At.Before(historyEpoch) {
			t.Fatalf("%+v has the gaps %+v, although nothing was lost", p, gaps)
		}
		if res := do(RestoreKeys(p, m.Index())); res.Code != CodeNoHistory || !maps.Equal(before, m.content()) {
			t.Fatalf("%+v has the gaps %+v, but its restore gives %+v", p, gaps, res)
		}
		if earliest.IsZero() {
			return false
		}
		p.At = earliest.Add(-time.Microsecond)
		if _, covered := m.History().Differences(p, Unpaced); covered {
			t.Fatalf("%+v is covered before the earliest time", p)
		}
		p.At = earliest
	}
	res := do(RestoreKeys(p, m.Index()))
	want := maps.Clone(before)
	if res.OK {
		maps.DeleteFunc(want, func(key, _ string) bool { return p.selects(key) })
		later := slices.IndexFunc(append(slices.Clip(states), pastState{at: p.At.Add(time.Hour)}), func(s pastState) bool { return s.at.After(p.At) })
		for key, value := range states[later-1].keys {
			if p.selects(key) {
				want[key] = value
			}
		}
	} else if res.Code != CodeLocked {
		t.Fatalf("the restore of %+v gives %+v", p, res)
	}
	if d := cmp.Diff(want, m.content()); d != "" {
		t.Fatalf("after the restore of %+v (-want +got):\n%.2000s", p, d)
	}
	changed := !maps.Equal(want, before)
	if changed && ample && r.IntN(3) == 0 {
		done, _ := DecodeRestored(res.Message)
		p.At = done.Before
		if res := do(RestoreKeys(p, m.Index())); !res.OK || !maps.Equal(before, m.content()) {
			t.Fatalf("the restore of %+v does not undo the previous one: %+v", p, res)
		}
	}
	return changed
}

// Each kind of noise writes many times the limit. The test fails with a single tree, and if victim ignores the weights.
func TestNoiseKeepsADeletedPrefix(t *testing.T) {
	tier.Costly(t)
	skipUnderRace(t)
	t.Parallel()
	const limit, keys = 1 << 20, 500
	value := make([]byte, 200)
	shortLived := func(format string, remove Op) func(int) []Command {
		return func(i int) []Command {
			key := fmt.Sprintf(format, uint32(i)*2654435761)
			return []Command{{Op: OpPut, Key: key, Value: value}, {Op: remove, Key: key}}
		}
	}
	hot := func(key string) func(int) []Command {
		return func(int) []Command { return []Command{{Op: OpPut, Key: key, Value: value}} }
	}
	for name, c := range map[string]struct {
		noise    func(i int) []Command
		keyByKey bool // the prefix also survives if its keys were deleted one by one
	}{
		"a hot key elsewhere":              {hot("status"), true},
		"a hot sibling":                    {hot("config/app"), true},
		"a hot key in the prefix":          {hot("config/app/7"), false},
		"short-lived keys":                 {shortLived("jobs/%08x/state", OpDelete), true},
		"short-lived prefixes":             {shortLived("jobs/%08x/", OpDeleteTree), true},
		"short-lived siblings":             {shortLived("config/%08x", OpDelete), false},
		"short-lived keys in the prefix":   {shortLived("config/app/jobs/%08x", OpDelete), false},
		"short-lived prefixes at the root": {shortLived("%08x/", OpDeleteTree), false},
	} {
		for _, keyByKey := range slices.Compact([]bool{false, c.keyByKey}) {
			m := newRecording(t, limit)
			m.fill("config/app/", keys, value)
			point, want := prefixAt("config/app/", m.clock()), m.content()
			if keyByKey {
				m.each(keys, func(i int) []Command { return []Command{{Op: OpDelete, Key: fmt.Sprint("config/app/", i)}} })
			} else {
				m.do(Command{Op: OpDeleteTree, Key: "config/app/"})
			}
			m.each(10_000, c.noise)
			res, got := m.do(RestoreKeys(point, m.Index())), m.content()
			maps.DeleteFunc(got, func(key, _ string) bool { return !point.selects(key) })
			if !res.OK || !maps.Equal(want, got) {
				t.Errorf("%s, key by key %t: the restore gives %+v, and %d keys", name, keyByKey, res, len(got))
			}
		}
	}
}

func TestHotKeyKeepsTheWritesOfItsNeighbors(t *testing.T) {
	t.Parallel()
	m := newRecording(t, 1<<20)
	m.do(setKey("config/hot-standby", "old"))
	before := m.clock()
	m.do(setKey("config/hot-standby", "new"))
	m.each(20_000, func(i int) []Command { return []Command{setKey("config/hot", fmt.Sprint(i))} })
	gaps, _ := m.History().Gaps(prefixAt("config/", before), Unpaced)
	if d := cmp.Diff([]Gap{{KeySpan{Key: "config/hot"}, GapEvicted}}, gaps); d != "" {
		t.Error(d)
	}
}

func TestRestoreIsGuarded(t *testing.T) {
	for name, c := range map[string]struct {
		afterDiff []Command
		want      ResultCode
		key       string
	}{
		"nothing":                        {[]Command{{Op: OpBarrier}}, CodeOK, ""},
		"a write elsewhere":              {[]Command{setKey("b", "1")}, CodeOK, ""},
		"a write to an omitted key":      {[]Command{setKey("a/omitted", "1")}, CodeOK, ""},
		"a key of the diff is written":   {[]Command{setKey("a/changed", "3")}, CodeChanged, "a/changed"},
		"a key of the diff is deleted":   {[]Command{{Op: OpDelete, Key: "a/changed"}}, CodeChanged, "a/changed"},
		"another key is written":         {[]Command{setKey("a/same", "2")}, CodeChanged, "a/same"},
		"another key is deleted":         {[]Command{{Op: OpDeleteTree, Key: "a/s"}}, CodeChanged, "a/same"},
		"a key is created":               {[]Command{setKey("a/new", "1")}, CodeChanged, "a/new"},
		"a deleted key comes and goes":   {[]Command{setKey("a/deleted", "2"), {Op: OpDelete, Key: "a/deleted"}}, CodeChanged, "a/deleted"},
		"the history has been purged":    {[]Command{PurgeHistory(KeySpan{Key: "a/deleted"})}, CodeNoHistory, ""},
		"the history has been disabled":  {[]Command{SetHistory(HistoryPolicy{}, historyEpoch, time.Time{})}, CodeNoHistory, ""},
		"the time of the point has gone": {[]Command{SetHistory(HistoryPolicy{MaxBytes: 1 << 20, Room: 1 << 20}, historyEpoch, historyEpoch.Add(time.Hour))}, CodeNoHistory, ""},
	} {
		m := newRecording(t, 1<<20)
		m.do(setKey("a/changed", "1"), setKey("a/deleted", "1"), setKey("a/same", "1"))
		point := prefixAt("a/", m.clock())
		point.Except = []string{"a/omitted"}
		m.do(setKey("a/changed", "2"), Command{Op: OpDelete, Key: "a/deleted"})
		index := m.Index()
		m.do(c.afterDiff...)
		before := m.content()
		res := m.do(RestoreKeys(point, index))
		if res.Code != c.want || !res.OK && (res.Message != c.key || !maps.Equal(before, m.content())) {
			t.Errorf("%s: %+v, and the keys are %v", name, res, m.content())
		}
	}
}

func TestRestoreLeavesLocksAlone(t *testing.T) {
	m := newRecording(t, 1<<20)
	m.do(NewSession(&Session{ID: "s", Delete: true}), NewSession(&Session{ID: "t"}), Command{Op: OpLock, Key: "a/was", Session: "s"})
	point := prefixAt("a/", m.clock())
	m.do(Command{Op: OpEndSession, Key: "s"}, Command{Op: OpLock, Key: "a/is", Session: "t"})
	if res := m.do(RestoreKeys(point, m.Index())); res.Code != CodeLocked || res.Message != "a/is" {
		t.Errorf("with a lock: %+v", res)
	}
	point.Except = []string{"a/is"}
	if all, _ := m.History().Differences(point, Unpaced); len(all) != 1 || !all[0].Past.Locked {
		t.Errorf("the differences are %+v", all)
	}
	m.do(RestoreKeys(point, m.Index()))
	if a := m.Read(Query{Kind: QueryList, Key: "a/"}); len(a.Entries) != 2 || a.Entries[0].Session != "t" || a.Entries[1].Session != "" {
		t.Errorf("the keys are %+v", a.Entries)
	}
}

func TestRevisionsOfAKey(t *testing.T) {
	m := newRecording(t, 1<<20)
	byAlice := setKey("a/k", "2")
	byAlice.Author = Author{Accessor: "alice", Node: "web"}
	failed := AppendTxn(nil, []TxnOp{{Verb: VerbSet, Key: "a/k"}, {Verb: VerbCheckNotExists, Key: "a/k"}})
	m.do(setKey("a/k", "1"), byAlice, Command{Op: OpTxn, Value: failed}, Command{Op: OpDeleteTree, Key: "a"}, setKey("a/other", "1"), Command{Op: OpDeleteTree},
		NewSession(&Session{ID: "s"}), Command{Op: OpLock, Key: "a/k", Value: []byte("3"), Session: "s"}, Command{Op: OpEndSession, Key: "s"})
	show := func(v *Version) string {
		if v == nil {
			return "-"
		}
		return fmt.Sprintf("%s/%t", v.Value, v.Locked)
	}
	var got []string
	for r := range m.History().Revisions(KeySpan{Key: "a/k"}, Unpaced) {
		got = append(got, fmt.Sprint(r.Action, " ", r.Keys.Key, " ", show(r.Before), " ", show(r.After), " {", r.Author.Accessor, " ", r.Author.Node, "}"))
	}
	want := []string{"4 a/k 3/true 3/false { }", "2 a/k - 3/true { }", "9 a 2/false - { }", "1 a/k 1/false 2/false {alice web}", "1 a/k - 1/false { }"}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// Neither a snapshot nor an export may have a value that was purged, excluded or has expired.
func TestRemovedValuesAreGone(t *testing.T) {
	policy := HistoryPolicy{MaxBytes: 1 << 20, Room: math.MaxInt64}
	excluding := policy
	excluding.Exclude = []string{"a/s"}
	for name, remove := range map[string]Command{
		"a purge of the key":    PurgeHistory(KeySpan{Key: "a/secret"}),
		"a purge of its prefix": PurgeHistory(KeySpan{Key: "a/s", Prefix: true}),
		"an exclusion":          SetHistory(excluding, historyEpoch, time.Time{}),
		"the expiry":            SetHistory(policy, historyEpoch, historyEpoch.Add(time.Hour)),
		"disabling the history": SetHistory(HistoryPolicy{}, historyEpoch, time.Time{}),
	} {
		m := newRecording(t, policy.MaxBytes)
		m.do(setKey("a/secret", "hunter1"), setKey("a/secret", "hunter2"), setKey("a/other", "kept"), Command{Op: OpDeleteTree, Key: "a/"})
		if !bytes.Contains(encodedState(t, m.StateMachine), []byte("hunter")) || m.Export().Size != 0 {
			t.Fatal("a raft snapshot must have the history, and an export must not")
		}
		m.do(remove)
		if bytes.Contains(encodedState(t, m.StateMachine), []byte("hunter")) {
			t.Errorf("%s leaves the value", name)
		}
	}
}

func TestHistoryGivesWayToKeys(t *testing.T) {
	const room = 1 << 20
	m, value := newRecording(t, room), make([]byte, 1000)
	m.do(SetHistory(HistoryPolicy{MaxBytes: room, Room: room, Exclude: []string{"excluded/"}}, m.now, time.Time{}))
	m.fill("old/", 400, value)
	m.do(Command{Op: OpDeleteTree, Key: "old/"})
	if u := m.History().Usage(); u.Bytes < 400*1000 || m.Bytes() != 0 {
		t.Fatalf("the history has %d bytes, and the data %d", u.Bytes, m.Bytes())
	}
	m.fill("excluded/", 900, value)
	if u := m.History().Usage(); u.Bytes+m.Bytes() > room {
		t.Errorf("the history has %d bytes next to %d of data", u.Bytes, m.Bytes())
	}
}

// The estimate must not be below the memory that the history keeps alive, whatever fills it, and however often.
func TestHistoryMemoryIsBounded(t *testing.T) {
	tier.Costly(t)
	skipUnderRace(t)
	const limit = 4 << 20
	heap := func() int64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return int64(s.HeapAlloc)
	}
	for _, size := range []int{0, 300, 33 << 10} {
		m, value := newRecording(t, limit), make([]byte, size)
		m.each(10*limit/(size+200)/4, func(i int) []Command {
			job := fmt.Sprintf("jobs/%d/", i)
			return []Command{
				{Op: OpPut, Key: "hot", Value: value}, {Op: OpPut, Key: fmt.Sprint("spread/", i*7919%100), Value: value},
				{Op: OpPut, Key: job, Value: value}, {Op: []Op{OpDelete, OpDeleteTree}[i%2], Key: job},
			}
		})
		estimate, with := m.History().Usage().Bytes, heap()
		m.do(SetHistory(HistoryPolicy{}, m.now, time.Time{}))
		actual := with - heap()
		t.Logf("values of %d bytes: the history uses %d bytes, and estimates %d", size, actual, estimate)
		if estimate > limit || estimate < limit*3/4 || actual > limit {
			t.Errorf("values of %d bytes: the history uses %d bytes and estimates %d, with a limit of %d", size, actual, estimate, limit)
		}
		runtime.KeepAlive(m)
	}
}

// An expiry runs between writes, so its work must follow from what has expired, and not from the size of the history.
func TestExpiryCopiesOnlyWhatHasExpired(t *testing.T) {
	m := newRecording(t, 1<<30)
	m.each(20_000, func(i int) []Command { return []Command{setKey(fmt.Sprintf("key/%05d", i), "")} })
	expired := historyEpoch
	allocations := testing.AllocsPerRun(3, func() {
		expired = expired.Add(time.Millisecond)
		m.do(SetHistory(m.History().Policy(), m.now, expired))
	})
	if oldest := m.History().Usage().Oldest; allocations > 100 || !oldest.After(expired) {
		t.Errorf("the expiry until %v takes %v allocations, and leaves a change from %v", expired, allocations, oldest)
	}
}

// FuzzRestoreHistory fuzzes the parts of a history, each with its length, in a snapshot with valid checksums.
func FuzzRestoreHistory(f *testing.F) {
	for _, changes := range []int{10, 150} {
		m, r := newRecording(f, 20<<10), rand.New(rand.NewPCG(1, 14))
		m.each(changes, func(int) []Command { return []Command{randomChange(r)} })
		m.do(PurgeHistory(KeySpan{Key: "ab"}))
		var parts []byte
		m.state.Load().history.Encode(func(part []byte) bool {
			parts = wire.AppendString(parts, part)
			return true
		})
		f.Add(parts)
	}
	f.Fuzz(func(t *testing.T, parts []byte) {
		var buf bytes.Buffer
		sw := snapshotWriter{w: bufio.NewWriter(&buf)}
		sw.write(append([]byte(snapshotMagic), snapshotVersion))
		sw.record(recordState, []byte{9, 9, 9, 9})
		records := uint64(1)
		for r := (wire.Reader{Rest: parts}); len(r.Rest) > 0 && !r.Failed; records++ {
			sw.record(recordHistory, r.Bytes())
		}
		sw.record(recordEnd, binary.AppendUvarint(nil, records))
		if err := sw.w.Flush(); err != nil {
			t.Fatal(err)
		}
		m := &recording{StateMachine: New(), t: t, now: historyEpoch}
		if m.Restore(&buf) != nil {
			return
		}
		throughSnapshot(t, m.StateMachine)
		m.do(RestoreKeys(prefixAt("a", historyEpoch), m.Index())) // the restored history must be usable
		m.do(setKey("a/b", "1"), Command{Op: OpDeleteTree, Key: "a"}, PurgeHistory(KeySpan{Key: "b", Prefix: true}))
		m.do(SetHistory(HistoryPolicy{MaxBytes: 1}, m.now, historyEpoch))
	})
}

func TestDisabledHistoryAddsNoBytes(t *testing.T) {
	if got := New().AppendHeader(nil); !bytes.Equal(got, AppendBatchHeader(nil)) {
		t.Errorf("the header is %q", got)
	}
}

// historyBatch returns an entry with everything that level 14 adds.
func historyBatch(m *recording) []byte {
	authored := setKey("a/k", "2")
	authored.Author = Author{Accessor: "0b1c2d3e-0000-4000-8000-00000000000f", Node: "web"}
	point := prefixAt("a/", m.now.Add(time.Millisecond))
	point.Except = []string{"a/purged"}
	return m.entry(
		setKey("a/k", "1"), authored, setKey("a/purged", "1"), Command{Op: OpDeleteTree, Key: "a/"}, PurgeHistory(KeySpan{Key: "a/purged"}),
		SetHistory(HistoryPolicy{MaxBytes: 1 << 20, Room: 1 << 30, Exclude: []string{"secrets/"}}, m.now, historyEpoch), RestoreKeys(point, 100),
		Command{Op: OpSettings, Settings: map[string]*string{"kv.history.exclude.secrets/": new("true"), "kv.history.retention": new("1h")}})
}

// Level 14 adds the history. The checksums cover the shape that many evictions leave, which is part of the format too.
func TestGoldenHistory(t *testing.T) {
	m := newRecording(t, 1<<20)
	entry := historyBatch(m)
	golden(t, "batch.level14.golden", entry)
	if _, err := m.Apply(entry); err != nil || len(m.Settings().Set) != 2 || m.content()["a/k"] != "1#0" {
		t.Fatalf("%v, with the settings %v and the keys %v", err, m.Settings().Set, m.content())
	}
	golden(t, "snapshot.level14.golden", snapshotOf(t, throughSnapshot(t, m.StateMachine)))

	r := rand.New(rand.NewPCG(14, 14))
	m.each(20_000, func(int) []Command { return []Command{randomChange(r)} })
	golden(t, "checksums.level14.golden", fmt.Appendln(nil, checksumsOf(t, m.StateMachine), m.History().Usage().Bytes))
}

// A recursive deletion gives the state before it, but not the changes that were evicted after it.
func TestMissingChangesAfterARecursiveDeletion(t *testing.T) {
	r := newRecording(t, 0)
	r.do(setKey("app/old", "v"))
	r.do(SetHistory(HistoryPolicy{MaxBytes: 64 << 10, Room: math.MaxInt64}, r.now, time.Time{}))
	start := prefixAt("app/", r.clock())
	r.do(Command{Op: OpDeleteTree, Key: "app/"})
	if missing := r.History().Missing(start.Keys); len(missing) > 0 {
		t.Errorf("before any eviction: %v", missing)
	}
	r.fill("app/", 1000, nil)
	gaps, _ := r.History().Gaps(start, Unpaced)
	if missing := r.History().Missing(start.Keys); len(gaps) > 0 || len(missing) == 0 {
		t.Errorf("a restore has the gaps %v, and the list %v", gaps, missing)
	}
}
