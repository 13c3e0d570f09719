// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// BenchmarkAdded measures the overhead of the failover log per append while both disks are healthy, by running the same
// store with and without it. The difference must be under 5 µs.
func BenchmarkAdded(b *testing.B) {
	run := func(b *testing.B, s raft.LogStore) {
		b.ReportAllocs()
		data := make([]byte, 256)
		for i := range b.N {
			if err := s.StoreLogs([]*raft.Log{{Index: uint64(i) + 1, Term: 1, Data: data}}); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.Run("store=bare", func(b *testing.B) { run(b, &discard{}) })
	b.Run("store=failover", func(b *testing.B) {
		side, err := OpenSide(b.Context(), vfs.OS{}, b.TempDir())
		if err != nil {
			b.Fatal(err)
		}
		l, err := Open(b.Context(), Config{
			Dir: b.TempDir(), Open: func() (Store, error) { return &discard{}, nil }, Side: side, Store: "s", Partition: "p",
		})
		if err != nil {
			b.Fatal(err)
		}
		b.ResetTimer()
		run(b, l)
		b.StopTimer()
		if err := l.Close(b.Context()); err != nil {
			b.Fatal(err)
		}
		if err := side.Close(b.Context()); err != nil {
			b.Fatal(err)
		}
	})
}

// BenchmarkRecovery measures Open with 64 MiB of operations that only the side disk has. The primary is a no-op, so the
// time covers reading, verifying and replaying the journal, and writing the fence. MB/s refers to the journal. Open
// must take less than two seconds.
func BenchmarkRecovery(b *testing.B) {
	const full, size = 64 << 20, 4 << 10
	base := b.TempDir()
	side, err := OpenSide(b.Context(), vfs.OS{}, base)
	if err != nil {
		b.Fatal(err)
	}
	// The primary hangs, so all operations go to the side disk.
	gate := make(chan struct{})
	dir := b.TempDir()
	cfg := Config{
		Dir: dir, Side: side, Store: "s", Partition: "p", JournalBudget: 2 * full, MaxSync: time.Hour,
		Open: func() (Store, error) { return &stuck{gate: gate}, nil },
	}
	l, err := Open(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	data := make([]byte, size)
	last := uint64(0)
	for range full / (64 * (size + entryOverhead)) {
		var batch []*raft.Log
		for range 64 {
			last++
			batch = append(batch, &raft.Log{Index: last, Term: 1, Data: data})
		}
		if err := l.StoreLogs(batch); err != nil {
			b.Fatal(err)
		}
	}
	// Copy the directories to simulate a power failure.
	crashed := b.TempDir()
	if err := errors.Join(os.CopyFS(filepath.Join(crashed, "log"), os.DirFS(dir)), os.CopyFS(filepath.Join(crashed, "side"), os.DirFS(base))); err != nil {
		b.Fatal(err)
	}
	close(gate)
	if err := errors.Join(l.Close(b.Context()), side.Close(b.Context())); err != nil {
		b.Fatal(err)
	}
	// The record holds the path of the side disk, so point it at the copy.
	armed, err := readRecord(vfs.OS{}, filepath.Join(crashed, "log"))
	if err != nil {
		b.Fatal(err)
	}
	armed.Armed = []string{filepath.Join(crashed, "side")}
	b.SetBytes(full)
	for b.Loop() {
		b.StopTimer()
		again := filepath.Join(b.TempDir(), fmt.Sprint(b.N))
		if err := errors.Join(os.RemoveAll(again), os.CopyFS(again, os.DirFS(filepath.Join(crashed, "log"))), writeRecord(vfs.OS{}, again, armed)); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		l, err := Open(b.Context(), Config{
			Dir: again, Previous: armed.Armed, Store: "s", Partition: "p", JournalBudget: 2 * full,
			Open: func() (Store, error) { return &discard{}, nil },
		})
		if err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		if got, _ := l.LastIndex(); got != last {
			b.Fatalf("the log ends at %d, want %d", got, last)
		}
		if err := errors.Join(l.Close(b.Context()), os.RemoveAll(again)); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}

// stuck is a store whose appends wait for gate.
type stuck struct {
	discard
	gate chan struct{}
}

func (s *stuck) StoreLogs(l []*raft.Log) error {
	<-s.gate
	return s.discard.StoreLogs(l)
}

// discard is a store that drops all entries and tracks only their indexes.
type discard struct {
	fakeHandle
	first, last uint64
}

func (d *discard) FirstIndex() (uint64, error) { return d.first, nil }
func (d *discard) LastIndex() (uint64, error)  { return d.last, nil }
func (d *discard) StoreLogs(l []*raft.Log) error {
	d.last = l[len(l)-1].Index
	d.first = 1
	return nil
}
func (d *discard) Get([]byte) ([]byte, error)       { return nil, nil }
func (d *discard) GetUint64([]byte) (uint64, error) { return 0, nil }
func (d *discard) Close() error                     { return nil }
