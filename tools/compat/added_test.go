// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestUnlisted(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":          "module m\n",
		"p/p.go":          "package p; type T struct{ Old, New, Meant, hidden int }; func (*T) Close() {}; func Open() {}",
		"q/q.go":          "package q; const Fresh = 1",
		"internal/r/r.go": "package r; const Free = 1",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := unlisted(dir, "\n"+header+"m/p\npackage p; type T struct{ Old int }; func Open()", "# a comment\np T.Meant\n")
	if want := []string{"p T.New", "p T.Close", "q Fresh"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
