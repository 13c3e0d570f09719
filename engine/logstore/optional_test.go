// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

func eachBackend(t *testing.T, test func(t *testing.T, dir string, s logstore.Store)) {
	for _, b := range logstore.Backends() {
		t.Run(string(b), func(t *testing.T) {
			dir := t.TempDir()
			s, err := openSmall(dir, b)
			must(t, err)
			t.Cleanup(func() { must(t, s.Close()) })
			test(t, dir, s)
		})
	}
}

// churn returns a function that appends, rotates, truncates and compacts.
func churn(s logstore.Store) func() error {
	rnd, next, term := rand.New(rand.NewPCG(3, 3)), uint64(1), uint64(1)
	return func() error {
		switch n := rnd.IntN(10); {
		case n == 0 && next > 100:
			next, term = next-5, term+1
			return errors.Join(s.DeleteRange(next, next+4), s.SetUint64([]byte("CurrentTerm"), term))
		case n == 1 && next > 100:
			return s.DeleteRange(1, next-90)
		}
		next += 20
		return s.StoreLogs(randomEntries(rnd, next-20, next-1, term, 16<<10))
	}
}

func TestScrubOfAChangingLog(t *testing.T) {
	eachBackend(t, func(t *testing.T, _ string, s logstore.Store) {
		change, scrub := churn(s), s.(logstore.Scrubber).Scrub
		for range 10 {
			must(t, change())
		}
		// A change within pace would deadlock if the scrub held anything.
		steps := 0
		for steps < 40 {
			must(t, scrub(t.Context(), func(n int) error {
				if steps++; n > 512<<10 {
					t.Errorf("a step read %d bytes", n)
				}
				return change()
			}))
		}
		ctx, cancel := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		writer.Go(func() {
			defer cancel()
			for range 60 {
				if err := change(); err != nil {
					t.Error(err)
				}
			}
		})
		var err error
		for err == nil {
			err = scrub(ctx, unpaced)
		}
		writer.Wait()
		if !errors.Is(err, context.Canceled) {
			t.Errorf("scrub during writes: %v", err)
		}
		if err := scrub(t.Context(), func(int) error { return s.Close() }); !errors.Is(err, logstore.ErrClosed) || errors.Is(err, vfs.ErrCorrupt) {
			t.Errorf("scrub during Close: %v", err)
		}
	})
}

// TestCompactionRemovesDamage checks that damage stops counting once its entries are deleted, also after a restart.
func TestCompactionRemovesDamage(t *testing.T) {
	eachBackend(t, func(t *testing.T, dir string, s logstore.Store) {
		rnd := rand.New(rand.NewPCG(4, 4))
		var victim []byte
		for i := uint64(1); i <= 10; i++ {
			batch := randomEntries(rnd, i, i, 1, 3000)
			must(t, s.StoreLogs(batch))
			if i == 5 {
				victim = batch[0].Data
			}
		}
		kind := map[logstore.Backend]string{logstore.WAL: "zero block", logstore.BoltDB: "flip"}[s.Backend()]
		for name, b := range readFiles(t, dir) {
			for from := 0; bytes.Contains(b[from:], victim); from++ {
				from += bytes.Index(b[from:], victim)
				damage{file: name, kind: kind, offset: from}.apply(t, dir)
			}
		}
		if err := s.(logstore.Scrubber).Scrub(t.Context(), unpaced); !errors.Is(err, vfs.ErrCorrupt) {
			t.Fatalf("scrub of a damaged log: %v", err)
		}
		must(t, s.StoreLogs(randomEntries(rnd, 11, 11, 1, 10)), s.DeleteRange(1, 10))
		for last := uint64(11); last < 14; last++ {
			must(t, s.(logstore.Scrubber).Scrub(t.Context(), unpaced), s.Close())
			var err error
			s, err = openSmall(dir, "")
			must(t, err)
			must(t, s.GetLog(11, new(raft.Log)), s.GetLog(last, new(raft.Log)), s.StoreLogs(randomEntries(rnd, last+1, last+1, 1, 10)))
		}
		must(t, s.Close())
	})
}

// TestRollback alternates with the libraries that earlier releases use, which know nothing of the checksums.
func TestRollback(t *testing.T) {
	type library interface {
		raft.LogStore
		raft.StableStore
		Close() error
	}
	eachBackend(t, func(t *testing.T, dir string, first logstore.Store) {
		must(t, first.Close())
		rnd, want := rand.New(rand.NewPCG(5, 5)), map[uint64]*raft.Log{}
		for term := uint64(1); term <= 5; term++ {
			var s library
			var err error
			switch {
			case term%2 == 1:
				s, err = openSmall(dir, "")
			case first.Backend() == logstore.WAL:
				s, err = wal.Open(filepath.Join(dir, "wal"), wal.WithLogger(hclog.NewNullLogger()), wal.WithSegmentSize(1<<20))
			default:
				s, err = raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
			}
			must(t, err)
			for i, w := range want {
				var got raft.Log
				if err := s.GetLog(i, &got); err != nil || got.Term != w.Term || !bytes.Equal(got.Data, w.Data) || !got.AppendedAt.Equal(w.AppendedAt) {
					t.Fatalf("term %d: entry %d differs, %v", term, i, err)
				}
			}
			last := uint64(len(want))
			if term > 1 {
				got, err1 := s.GetUint64([]byte("CurrentTerm"))
				vote, err2 := s.Get([]byte("LastVoteCand"))
				if err := errors.Join(err1, err2); err != nil || got != term-1 || !bytes.Equal(vote, []byte{byte(term - 1)}) {
					t.Fatalf("term %d: found term %d and vote %v, %v", term, got, vote, err)
				}
				last -= 10
				must(t, s.DeleteRange(last+1, last+10))
			}
			batch := randomEntries(rnd, last+1, last+30, term, 2000)
			must(t, s.StoreLogs(batch))
			for _, e := range batch {
				want[e.Index] = e
			}
			if ours, ok := s.(logstore.BatchSetter); ok {
				must(t, ours.SetAll(map[string][]byte{"LastVoteCand": {byte(term)}}, map[string]uint64{"CurrentTerm": term}))
				must(t, s.(logstore.Scrubber).Scrub(t.Context(), unpaced))
			} else {
				must(t, s.Set([]byte("LastVoteCand"), []byte{byte(term)}), s.SetUint64([]byte("CurrentTerm"), term))
			}
			must(t, s.Close())
		}
	})
}

// TestFirstStartOfALargeBoltLog covers checksums that are added in several commits, with and without a stored free list.
func TestFirstStartOfALargeBoltLog(t *testing.T) {
	dir := t.TempDir()
	old, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	must(t, err)
	var batch []*raft.Log
	for i := uint64(1); i <= 40; i++ {
		batch = append(batch, &raft.Log{Index: i + i/20*100, Term: 1, Data: make([]byte, 512<<10)})
	}
	must(t, old.StoreLogs(batch), old.Close())
	for _, noFreelist := range []bool{true, false, true} {
		s, _, err := logstore.Open(dir, logstore.Options{NoFreelistSync: noFreelist})
		must(t, err)
		must(t, s.(logstore.Scrubber).Scrub(t.Context(), unpaced), s.GetLog(240, new(raft.Log)), s.DeleteRange(1, 10))
		if err := s.GetLog(50, new(raft.Log)); err != raft.ErrLogNotFound { //nolint:errorlint // raft compares with ==
			t.Errorf("an entry in a gap: %v", err)
		}
		must(t, s.Close())
	}
}

// BenchmarkRead reads a log of large batches in order, as a replay or a follower that catches up does.
func BenchmarkRead(b *testing.B) {
	const entries = 4096
	for _, backend := range logstore.Backends() {
		b.Run(string(backend), func(b *testing.B) {
			dir, rnd := benchDir(b), rand.New(rand.NewPCG(6, 6))
			s, err := openSmall(dir, backend)
			must(b, err)
			for first := uint64(1); first < entries; first += 512 {
				must(b, s.StoreLogs(randomEntries(rnd, first, first+511, 1, 2048)))
			}
			must(b, s.Close())
			s, err = openSmall(dir, backend)
			must(b, err)
			b.ReportAllocs()
			var e raft.Log
			for i := uint64(0); b.Loop(); i++ {
				must(b, s.GetLog(1+i%entries, &e))
			}
			must(b, s.Close())
		})
	}
}
