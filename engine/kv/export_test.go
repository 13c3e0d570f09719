// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// exported reads a whole export in chunks of the given size.
func exported(t *testing.T, e *Export, size int) []byte {
	t.Helper()
	defer e.Close()
	var all []byte
	for more := true; more; {
		var piece []byte
		var err error
		if piece, more, err = e.Next(nil, size); err != nil {
			t.Fatal(err)
		}
		all = append(all, piece...)
	}
	return all
}

// TestExport checks that an export contains exactly the state at its start, and reports its size in advance.
func TestExport(t *testing.T) {
	m := New()
	for i := range 60 {
		apply(t, m, Command{Op: OpPut, Key: fmt.Sprintf("k/%03d", i), Value: bytes.Repeat([]byte{byte(i)}, 5*i), Flags: uint64(i) << 20})
	}
	want := m.Read(Query{Kind: QueryList}).Entries
	e := m.Export()
	apply(t, m, Command{Op: OpDeleteTree})
	for _, size := range []int{1, 1000, 1 << 20} {
		if size > 1 {
			e = restored(t, want).Export()
		}
		all := exported(t, e, size)
		if int64(len(all)) != e.Size || e.Keys != 60 {
			t.Errorf("%d bytes, but Size is %d; %d keys", len(all), e.Size, e.Keys)
		}
		var got []Entry
		for r := NewExportedReader(bytes.NewReader(all)); ; {
			entry, _, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			entry.Value = bytes.Clone(entry.Value)
			got = append(got, entry)
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("pieces of %d: %s", size, d)
		}
	}
}

// restored returns a state machine with the same keys at the same indexes.
func restored(t *testing.T, want []Entry) *StateMachine {
	t.Helper()
	m := New()
	for _, e := range want {
		apply(t, m, Command{Op: OpPut, Key: e.Key, Value: e.Value, Flags: e.Flags})
	}
	return m
}

// TestExportOutrun checks that an export is aborted when writes make it retain too much old state.
func TestExportOutrun(t *testing.T) {
	m := New()
	entry := AppendBatch(nil, Command{Op: OpPut, Key: "k", Value: make([]byte, 8<<20)})
	e := m.Export()
	defer e.Close()
	for range maxRetained/(8<<20) + 2 {
		if _, err := m.Apply(entry); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := e.Next(nil, 1); !errors.Is(err, ErrOutrun) {
		t.Errorf("got %v", err)
	}
}

// TestExportedReaderRefuses checks that truncated, unordered and oversized input is rejected without large allocations.
func TestExportedReaderRefuses(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpPut, Key: "a", Value: []byte("v")})
	one := exported(t, m.Export(), 1)
	for name, b := range map[string][]byte{
		"cut":        one[:len(one)-1],
		"twice":      append(bytes.Clone(one), one...),
		"zeros":      make([]byte, 10),
		"huge":       {0xff, 0xff, 0xff, 0xff, 0x7f},
		"a long one": append([]byte{byte(len(one))}, append(bytes.Clone(one[1:]), 0)...),
	} {
		r := NewExportedReader(bytes.NewReader(b))
		var err error
		for err == nil {
			_, _, err = r.Next()
		}
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
