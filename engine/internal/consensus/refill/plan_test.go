// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// A model is a server whose log is known even where it is damaged or compacted.
type model struct {
	terms           []uint64 // by index - 1
	snapshot, first uint64
	damaged         []uint64
	snapshotDamaged bool
	installed       []uint64 // the history of a snapshot that was about to replace the log, or nil
}

func (m *model) FirstIndex() (uint64, error)    { return m.first, nil }
func (m *model) LastIndex() (uint64, error)     { return uint64(len(m.terms)), nil }
func (m *model) Export(string, io.Writer) error { return errors.ErrUnsupported }

func (m *model) has(index uint64) bool {
	return index >= max(m.first, 1) && index <= uint64(len(m.terms)) && !slices.Contains(m.damaged, index)
}

func (m *model) GetLog(index uint64, e *raft.Log) error {
	if !m.has(index) {
		return raft.ErrLogNotFound
	}
	*e = raft.Log{Index: index, Term: m.terms[index-1]}
	return nil
}

func (m *model) Newest() (index, term uint64) {
	if m.snapshot == 0 {
		return 0, 0
	}
	if m.installed != nil {
		return m.snapshot, m.installed[m.snapshot-1]
	}
	return m.snapshot, m.terms[m.snapshot-1]
}

func (m *model) Intact() []raft.SnapshotMeta {
	index, term := m.Newest()
	if index == 0 || m.snapshotDamaged {
		return nil
	}
	return []raft.SnapshotMeta{{Index: index, Term: term}}
}

func (m *model) remains(tb testing.TB, term uint64) remains {
	tb.Helper()
	v, err := takeInventory(m, m, 0, func(error) error { return nil })
	if err != nil {
		tb.Fatal(err)
	}
	r := remains{inventory: *v, term: term, last: uint64(len(m.terms))}
	r.snapshotIndex, r.snapshotTerm = m.Newest()
	return r
}

func commonPrefix(a, b []uint64) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// randomLeaders returns the log of each term's leader, and what is committed by the end of that term.
func randomLeaders(random *rand.Rand) (logs, committed [][]uint64) {
	logs = [][]uint64{nil}
	committed = [][]uint64{nil}
	for term := range 1 + random.Uint64N(5) {
		safe := committed[term]
		from := logs[random.IntN(len(logs))]
		if commonPrefix(from, safe) < len(safe) {
			from = logs[term]
		}
		inherited := from[:len(safe)+random.IntN(len(from)-len(safe)+1)]
		log := slices.Concat(inherited, slices.Repeat([]uint64{term + 1}, 1+random.IntN(5)))
		if random.IntN(2) == 0 {
			safe = log[:len(inherited)+1+random.IntN(len(log)-len(inherited))]
		}
		logs = append(logs, log)
		committed = append(committed, safe)
	}
	return logs, committed
}

func randomServer(random *rand.Rand, leader, committed []uint64) *model {
	m := &model{terms: leader[:max(1, len(leader)-random.IntN(3))], snapshotDamaged: random.IntN(4) == 0}
	m.snapshot = uint64(random.IntN(commonPrefix(m.terms, committed) + 1))
	m.first = 1 + random.Uint64N(m.snapshot+1)
	for range random.IntN(4) {
		m.damaged = append(m.damaged, 1+random.Uint64N(uint64(len(m.terms))))
	}
	return m
}

// TestPlanIsSafe plans repairs among servers with diverging logs. A repaired log must be the old one, or one that the leader
// of the server's term could have sent. The test fails if find ignores the shared prefix, or accepts takes any snapshot.
func TestPlanIsSafe(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10000) {
		random := rand.New(rand.NewPCG(seed, 0))
		leaders, committed := randomLeaders(random)
		follows := 1 + random.IntN(len(leaders)-1)
		term := follows + random.IntN(len(leaders)-follows)
		own := randomServer(random, leaders[follows], committed[follows])
		servers := map[int]*model{local: own}
		var peers []*inventory
		for i := range 1 + random.IntN(4) {
			at := 1 + random.IntN(len(leaders)-1)
			servers[i] = randomServer(random, leaders[at], committed[at])
			peers = append(peers, new(servers[i].remains(t, 0).inventory))
		}
		before := own.remains(t, uint64(term))
		p, err := makePlan(before, peers)
		if err != nil {
			if peer := servers[0]; len(peer.damaged) == 0 && !peer.snapshotDamaged && own.has(before.last) && slices.Equal(peer.terms, own.terms) {
				t.Fatalf("seed %d: %+v is not repaired from its intact copy %+v: %v", seed, own, peer, err)
			}
			continue
		}
		got := own.terms[:before.base()]
		if p.snapshot != nil {
			got = servers[p.snapshotSource].terms[:p.snapshot.Index]
		}
		if len(got) > len(own.terms) {
			continue // committed state replaces the whole log
		}
		for _, c := range p.pieces {
			for index := c.First; index <= c.Last; index++ {
				from := servers[c.source]
				if !from.has(index) || commonPrefix(from.terms, got) < int(index)-1 {
					t.Fatalf("seed %d: entry %d of %+v does not continue %v", seed, index, from, got)
				}
				if int(index) > len(got) {
					got = from.terms[:index]
				}
			}
		}
		fromLeader := !own.has(before.last) && commonPrefix(got, leaders[term]) == len(own.terms)
		if !slices.Equal(got, own.terms) && !fromLeader {
			t.Fatalf("seed %d: %+v became %v", seed, own, got)
		}
	}
}

// TestPlanNeverJoinsTwoLogs repairs servers that were killed between installing a snapshot and dropping their log. Raft
// replaces stale entries only if no entry of the leader follows them.
func TestPlanNeverJoinsTwoLogs(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10000) {
		random := rand.New(rand.NewPCG(seed, 1))
		leaders, committed := randomLeaders(random)
		term := len(leaders) - 1
		own := randomServer(random, leaders[1+random.IntN(term)], nil)
		own.installed = committed[term]
		own.snapshot = uint64(random.IntN(len(own.installed) + 1))
		peer := randomServer(random, leaders[term], committed[term])
		p, err := makePlan(own.remains(t, uint64(term)), []*inventory{new(peer.remains(t, 0).inventory)})
		if err != nil || len(p.pieces) == 0 {
			continue
		}
		history := leaders[p.pieces[len(p.pieces)-1].Term]
		for _, c := range p.pieces {
			if history[c.Last-1] != c.Term {
				t.Fatalf("seed %d: %+v became %+v", seed, own, p.pieces)
			}
		}
	}
}

func TestPlanWithJournal(t *testing.T) {
	t.Parallel()
	terms := slices.Repeat([]uint64{1}, 9)
	compacted := model{terms: terms, snapshot: 6, first: 7}
	for name, c := range map[string]struct {
		damaged, last, journalFirst, journalLast uint64
		shortens                                 bool
		peer                                     model
		want                                     []uint64 // the bounds of the new log; nil for a refusal
	}{
		"the backlog stays in the journal":               {2, 5, 6, 9, false, model{terms: terms}, []uint64{1, 5}},
		"the log keeps what a replay starts with":        {2, 9, 3, 4, false, compacted, []uint64{3, 9}},
		"a replay would remove entries after the damage": {5, 9, 3, 4, false, compacted, nil},
		"a truncation allows exact copies":               {2, 9, 0, 0, true, model{terms: terms}, []uint64{1, 9}},
		"a truncation allows no snapshot":                {2, 9, 0, 0, true, compacted, nil},
		"a truncation allows no other last entry":        {9, 9, 0, 0, true, model{terms: append(terms[:8:8], 2)}, nil},
	} {
		own := (&model{terms: terms, damaged: []uint64{c.damaged}}).remains(t, 2)
		own.last = c.last
		own.journalFirst = c.journalFirst
		own.journalLast = c.journalLast
		own.journalShortens = c.shortens
		var got []uint64
		if p, err := makePlan(own, []*inventory{new(c.peer.remains(t, 0).inventory)}); err == nil {
			got = []uint64{p.pieces[0].First, p.pieces[len(p.pieces)-1].Last}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestInventoryOfAChangingLog(t *testing.T) {
	t.Parallel()
	m := &model{terms: []uint64{1, 1}}
	_, err := takeInventory(m, m, 0, func(error) error {
		m.terms = []uint64{2, 2}
		return nil
	})
	if !errors.Is(err, errChanged) {
		t.Errorf("the inventory returned %v", err)
	}
}

// FuzzInventory checks that no response of a peer makes the planner panic or loop.
func FuzzInventory(f *testing.F) {
	f.Add([]byte(`{"runs":[{"first":1,"last":3,"term":1}],"history":{"1":3},"snapshots":[{"Index":2,"Term":1}]}`))
	f.Add([]byte(`{"runs":[{"first":9,"last":0}],"snapshots":[{"Index":18446744073709551615}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var v inventory
		if json.Unmarshal(data, &v) == nil {
			_, _ = makePlan((&model{terms: []uint64{1, 1, 1, 2}, damaged: []uint64{2, 4}}).remains(t, 2), []*inventory{&v})
		}
	})
}

func TestOutdatedVote(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		term, last, journalFirst uint64
		want                     error
	}{
		"no journal":                       {2, 4, 0, nil},
		"the journal continues the log":    {2, 4, 5, nil},
		"the journal has the next term":    {1, 2, 3, nil},
		"the journal follows an empty log": {2, 0, 3, nil},
		"the journal leaves a gap":         {2, 4, 6, errOutdatedVote},
		"the log has a later term":         {1, 4, 0, errOutdatedVote},
	} {
		own := (&model{terms: []uint64{1, 1, 2, 2}}).remains(t, c.term)
		own.last = c.last
		own.journalFirst = c.journalFirst
		if err := own.checkCurrent(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
