// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package destinationtest is a conformance test for backup destinations.
package destinationtest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
)

// Fill returns a fill function that writes b and then returns end.
func Fill(b []byte, end error) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(b)
		return errors.Join(err, end)
	}
}

// Same returns a check function that compares a file's contents with want.
func Same(want []byte) func(io.Reader) error {
	return func(r io.Reader) error {
		got, err := io.ReadAll(r)
		if err == nil && !bytes.Equal(got, want) {
			err = errors.New("the contents differ")
		}
		return err
	}
}

// Keeps tests the contract of destination.Store. s must be empty.
func Keeps(t *testing.T, s destination.Store) {
	t.Helper()
	names := func(want ...string) {
		t.Helper()
		files, err := s.List(t.Context())
		if err != nil || len(files) != len(want) {
			t.Fatalf("List() = %v, %v; want %v", files, err, want)
		}
		for i, f := range files {
			if f.Name != want[i] || f.Size != 5 {
				t.Errorf("%+v, want %s", f, want[i])
			}
		}
	}
	names()
	text := []byte("abcde")
	for _, name := range []string{"b.snap", "a.snap"} {
		if err := s.Write(t.Context(), name, Fill(text, nil), Same(text)); err != nil {
			t.Fatal(err)
		}
	}
	names("a.snap", "b.snap")
	if err := s.Write(t.Context(), "c.snap", Fill(text, io.ErrUnexpectedEOF), Same(text)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("interrupted write: got %v", err)
	}
	damaged := errors.New("damaged")
	if err := s.Write(t.Context(), "c.snap", Fill(text, nil), func(io.Reader) error { return damaged }); !errors.Is(err, damaged) {
		t.Errorf("write that fails verification: got %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Write(ended, "c.snap", Fill(text, nil), Same(text)); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled write: got %v", err)
	}
	names("a.snap", "b.snap")
	if err := s.Read(t.Context(), "b.snap", Same(text)); err != nil {
		t.Error(err)
	}
	if err := s.Read(t.Context(), "c.snap", Same(text)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("read of a missing file: got %v", err)
	}
	for range 2 { // removing a missing file succeeds too
		if err := s.Remove(t.Context(), "a.snap"); err != nil {
			t.Error(err)
		}
	}
	names("b.snap")
}
