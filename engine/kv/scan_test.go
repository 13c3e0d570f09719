// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// inPieces reads an answer page by page, and checks that all pages report the same Index and Found.
func inPieces(t interface{ Fatalf(string, ...any) }, m *StateMachine, q Query, size int) Answer {
	s := m.Scan(q)
	defer s.Close()
	var whole Answer
	for more, first := true, true; more; first = false {
		var a Answer
		var err error
		if a, more, err = s.Next(size); err != nil {
			t.Fatalf("%v", err)
		}
		if n := len(a.Entries) + len(a.Keys); !first && (a.Index != whole.Index || a.Found != whole.Found || n == 0) {
			t.Fatalf("%+v: a piece of %d keys has index %d, found %v; the first had %d, %v", q, n, a.Index, a.Found, whole.Index, whole.Found)
		}
		whole.Found, whole.Index = a.Found, a.Index
		whole.Entries = append(whole.Entries, a.Entries...)
		whole.Keys = append(whole.Keys, a.Keys...)
	}
	return whole
}

func put(t *testing.T, m *StateMachine, key string, value []byte) {
	t.Helper()
	if _, err := m.Apply(AppendBatch(nil, Command{Op: OpPut, Key: key, Value: value})); err != nil {
		t.Fatal(err)
	}
}

// TestScanIsOfOneState checks that a list reflects the state at its start, whatever is written, deleted or restored
// between pages.
func TestScanIsOfOneState(t *testing.T) {
	m := New()
	for i := range 50 {
		put(t, m, fmt.Sprintf("a/%02d", i), []byte("before"))
	}
	want := m.Read(Query{Kind: QueryList, Key: "a/"})
	s := m.Scan(Query{Kind: QueryList, Key: "a/"})
	var got Answer
	for more, n := true, 0; more; n++ {
		var a Answer
		var err error
		if a, more, err = s.Next(300); err != nil {
			t.Fatal(err)
		}
		got.Found, got.Index, got.Entries = a.Found, a.Index, append(got.Entries, a.Entries...)
		put(t, m, fmt.Sprintf("a/%02d", 49-n), []byte("after"))
		if n == 5 {
			if _, err := m.Apply(AppendBatch(nil, Command{Op: OpDeleteTree, Key: "a/"})); err != nil {
				t.Fatal(err)
			}
			var snapshot bytes.Buffer
			if _, err := m.Snapshot().WriteTo(&snapshot); err != nil {
				t.Fatal(err)
			}
			if err := m.Restore(&snapshot); err != nil {
				t.Fatal(err)
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if n := m.scans.n.Load(); n != 0 {
		t.Errorf("%d scans are still open", n)
	}
}

// TestScanIsOutrun checks that slow scans are aborted once they retain more than maxRetained, however many there are, while
// scans that started later continue.
func TestScanIsOutrun(t *testing.T) {
	m := New()
	value := make([]byte, MaxValueBytes)
	for i := range 4 {
		put(t, m, fmt.Sprint("k", i), value)
	}
	begin := func() *Scan {
		s := m.Scan(Query{Kind: QueryList})
		if _, more, err := s.Next(1); !more || err != nil {
			t.Fatal(more, err)
		}
		return s
	}
	early := []*Scan{begin(), begin()}
	var late *Scan
	n := maxRetained/MaxValueBytes + 1
	for i := range n {
		if i == n/2 {
			late = begin()
		}
		put(t, m, "k0", value)
	}
	for _, s := range early {
		if _, _, err := s.Next(1); !errors.Is(err, ErrOutrun) {
			t.Errorf("%d bytes were replaced, but the scan was not aborted: %v", m.state.Load().replaced, err)
		}
	}
	if _, _, err := late.Next(1); err != nil {
		t.Errorf("a list that began later: %v", err)
	}
	late.Close()
	if n := m.scans.n.Load(); n != 0 {
		t.Errorf("%d scans are still open", n)
	}
}

// TestReplacedBytes checks that state.replaced counts overwrites, deletions and tree deletions.
func TestReplacedBytes(t *testing.T) {
	m := New()
	value := make([]byte, 1000)
	held := func() [2]int64 { v := m.state.Load(); return [2]int64{v.bytes, v.replaced} }
	one := btree.ItemBytes([]byte("a/1"), value)
	put(t, m, "a/1", value)
	put(t, m, "a/2", value)
	put(t, m, "a/3", value)
	put(t, m, "a/1", value)
	if got, want := held(), [2]int64{3 * one, one}; got != want {
		t.Errorf("after an overwrite: %d, want %d", got, want)
	}
	if _, err := m.Apply(AppendBatch(nil, Command{Op: OpDelete, Key: "a/1"}, Command{Op: OpDelete, Key: "a/1"})); err != nil {
		t.Fatal(err)
	}
	if got, want := held(), [2]int64{2 * one, 2 * one}; got != want {
		t.Errorf("after a deletion: %d, want %d", got, want)
	}
	if _, err := m.Apply(AppendBatch(nil, Command{Op: OpDeleteTree, Key: "a/"})); err != nil {
		t.Fatal(err)
	}
	if got, want := held(), [2]int64{0, 4 * one}; got != want {
		t.Errorf("after a deletion of all: %d, want %d", got, want)
	}
}
