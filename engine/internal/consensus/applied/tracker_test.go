// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

type progress struct{ applied, term uint64 }

func (p *progress) Applied() uint64                    { return p.applied }
func (p *progress) Following() (uint64, raft.ServerID) { return p.term, "" }

// logOf returns a log with one entry per character. A digit is a term, and a letter is a second election in term 1, 2 and so on.
func logOf(terms string) (log []*raft.Log) {
	for i, c := range []byte(terms) {
		e := &raft.Log{Index: uint64(i + 1), Term: uint64(c & 0xf), AppendedAt: time.Unix(int64(c), 0)}
		if i == 0 || terms[i-1] != c {
			e.Type = raft.LogNoop
		}
		log = append(log, e)
	}
	return log
}

func trackerOf(terms string, p *progress) *Tracker {
	t := NewTracker(p)
	t.Storing(logOf(terms))
	return t
}

var header = raft.RPCHeader{ID: []byte("b"), Addr: []byte("b:1")}

// lastAppend returns the append of a log's last entry in term 9.
func lastAppend(terms string) *raft.AppendEntriesRequest {
	log := logOf(terms)
	previous := log[len(log)-2]
	return &raft.AppendEntriesRequest{RPCHeader: header, Term: 9, PrevLogEntry: previous.Index, PrevLogTerm: previous.Term, Entries: log[len(log)-1:]}
}

func snapshotOf(terms string) *raft.InstallSnapshotRequest {
	last := logOf(terms)[len(terms)-1]
	req := &raft.InstallSnapshotRequest{RPCHeader: header, Term: 9, LastLogIndex: last.Index, LastLogTerm: last.Term}
	return trackerOf(terms, &progress{}).StateSnapshot(req)
}

// lostRange returns the first and the last index of the loss, or zeros.
func lostRange(t *Tracker) [2]uint64 {
	select {
	case l := <-t.Lost():
		return [2]uint64{l.First, l.Last}
	default:
		return [2]uint64{}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLoss(t *testing.T) {
	for name, c := range map[string]struct {
		own, leader string
		progress
		want [2]uint64
	}{
		"an ordinary election":       {"12222", "1223", progress{3, 2}, [2]uint64{}},
		"a former leader":            {"12222", "1223", progress{5, 10}, [2]uint64{}},
		"a delayed request":          {"12233", "122", progress{5, 9}, [2]uint64{}},
		"a shorter log":              {"122222", "1223", progress{6, 2}, [2]uint64{4, 6}},
		"a longer log":               {"12222", "12233344455", progress{4, 2}, [2]uint64{4, 4}},
		"entries of an earlier term": {"1233", "122224", progress{4, 3}, [2]uint64{3, 4}},
		"a rival election":           {"1222", "1bbbbb", progress{3, 2}, [2]uint64{2, 3}},
		"a rival before any commit":  {"1222", "1bbbbb", progress{1, 2}, [2]uint64{2, 4}},
	} {
		for path, check := range map[string]func(*Tracker) error{
			"append": func(f *Tracker) error {
				return f.CheckAppend(trackerOf(c.leader, &progress{}).StateAppend(lastAppend(c.leader)))
			},
			"snapshot": func(f *Tracker) error { return f.CheckSnapshot(snapshotOf(c.leader)) },
			"install":  func(f *Tracker) error { return f.Installing(snapshotOf(c.leader)) },
		} {
			follower := trackerOf(c.own, &c.progress)
			err, lost := check(follower), c.want[0] > 0
			if got := lostRange(follower); got != c.want || errors.Is(err, ErrLost) != lost || errors.Is(follower.MayDelete(), ErrLost) != lost {
				t.Errorf("%s, %s: lost %v with the error %v, want %v", name, path, got, err, c.want)
			}
		}
	}
}

// TestLossIsExact compares random logs: a loss is found if, and only if, their applied entries differ.
func TestLossIsExact(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	grow := func(log, terms string) string {
		for range rnd.IntN(6) {
			last, next := log[len(log)-1], terms[rnd.IntN(len(terms))]
			log += string(max(last, next))
		}
		return log
	}
	for range 5000 {
		common := grow("1", "123")
		own, leader := grow(common, "146"), grow(common, "157")+"9"
		applied := 1 + rnd.IntN(len(own))
		lacks := len(leader) < applied || own[:applied] != leader[:applied]
		err := trackerOf(own, &progress{uint64(applied), 9}).CheckSnapshot(snapshotOf(leader))
		if lacks != (err != nil) {
			t.Fatalf("%s applied to %d, and the leader has %s: %v", own, applied, leader, err)
		}
	}
}

func TestEntryIsAppliedWhileAppendWaits(t *testing.T) {
	p := &progress{2, 2}
	follower := trackerOf("1222", p)
	must(t, follower.CheckAppend(lastAppend("123")))
	p.applied = 4
	if err := follower.MayDelete(); !errors.Is(err, ErrLost) {
		t.Errorf("got %v", err)
	}
}

func TestSnapshotReplacesUncommittedEntries(t *testing.T) {
	p := &progress{2, 9}
	follower := trackerOf("12222222", p)
	must(t, follower.Installing(snapshotOf("12334")))
	p.applied = 5
	must(t, follower.CheckSnapshot(snapshotOf("1233445")))
	_ = follower.CheckSnapshot(snapshotOf("1235555"))
	if got := lostRange(follower); got != [2]uint64{4, 5} {
		t.Errorf("lost %v", got)
	}
}

func TestRestart(t *testing.T) {
	for name, c := range map[string]struct {
		log, server, leader string
		snapshot            uint64
		want                [2]uint64
	}{
		"applied entries":           {log: "1223333", server: "a", leader: "1224", want: [2]uint64{4, 5}},
		"entries after those":       {log: "1223333", server: "a", leader: "122334"},
		"compacted entries":         {log: "1223333", server: "a", snapshot: 6, leader: "124", want: [2]uint64{3, 6}},
		"a log that ends earlier":   {log: "122", server: "a", leader: "1224"},
		"another log":               {log: "1bbbbb", server: "a", leader: "1b4"},
		"another server":            {log: "1223333", server: "a.2", leader: "1224"},
		"a snapshot without a file": {log: "1223333", server: "a.2", snapshot: 6, leader: "12234", want: [2]uint64{5, 6}},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, stop := t.TempDir(), make(chan struct{})
			close(stop)
			trackerOf("1223333", &progress{5, 3}).Persist(stop, File{dir, "a"}, func() time.Duration { return 0 }, hclog.NewNullLogger())
			log, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
			must(t, log.StoreLogs(logOf(c.log)[c.snapshot:]))
			if c.snapshot > 0 {
				_, err := snapshots.Create(1, c.snapshot, 3, raft.Configuration{}, 0, nil)
				must(t, err)
			}
			restarted := NewTracker(&progress{})
			err := restarted.Load(File{dir, c.server}, log, snapshots, 3)
			_ = restarted.CheckAppend(lastAppend(c.leader))
			if got := lostRange(restarted); got != c.want || (err == nil) != (c.server == "a") {
				t.Errorf("%s: lost %v, want %v; loading returned %v", name, got, c.want, err)
			}
		})
	}
}

func TestFormat(t *testing.T) {
	b, err := os.ReadFile("testdata/applied.v1")
	must(t, err)
	file, want := File{Server: "a"}, trackerOf("1223333", &progress{5, 4}).record()
	got, err := file.decode(b)
	must(t, err)
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(record{})); diff != "" || !slices.Equal(file.encode(want), b) {
		t.Errorf("the format has changed: %s", diff)
	}
	for i := range b {
		damaged := slices.Clone(b)
		damaged[i] ^= 1
		if _, err := file.decode(damaged); err == nil {
			t.Errorf("damage to byte %d is not noticed", i)
		}
	}
}

func FuzzDecode(f *testing.F) {
	r := trackerOf("12233", &progress{5, 4}).record()
	f.Add(File{}.encode(r))
	f.Add(r.log.appendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		saved, _ := File{}.decode(b)
		for _, o := range []Outline{saved.log, decodeOutline(b)} {
			if o.contradicts(o, o.end()) || !slices.Equal(decodeOutline(o.appendTo(nil)), o) {
				t.Errorf("%v is not a valid outline", o)
			}
		}
	})
}
