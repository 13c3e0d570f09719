// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// TestMutationsApply fails when a change to the source leaves a mutation without its target.
func TestMutationsApply(t *testing.T) {
	t.Chdir("../../..")
	guarantees, err := os.ReadFile("docs/design/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutations {
		if !strings.Contains(string(guarantees), "## "+m.guarantee+"\n") {
			t.Errorf("%s: guarantees.md has no heading %q", m.name, m.guarantee)
		}
		source, err := m.source()
		if err == nil {
			_, err = parser.ParseFile(token.NewFileSet(), m.file, source, 0)
		}
		if err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

// TestSearch uses a module in which far imports near, and near imports core. The test of far always fails.
func TestSearch(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":              {Data: []byte("module m\n")},
		"core/core.go":        {Data: []byte(`package core; const Tested = true; const Untested = true`)},
		"near/near.go":        {Data: []byte(`package near; import "m/core"; const Safe = core.Tested`)},
		"near/near_test.go":   {Data: []byte(`package near; import "testing"; func TestSafe(t *testing.T) { if !Safe { t.Fail() } }`)},
		"far/far_test.go":     {Data: []byte(`package far; import ("testing"; _ "m/near"); func TestBroken(t *testing.T) { t.Fail() }`)},
		"apart/apart_test.go": {Data: []byte(`package apart; import "testing"; func TestBroken(t *testing.T) { t.Fail() }`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	packages, err := loadGraph("go")
	if err != nil {
		t.Fatal(err)
	}
	tiers := []tier{{name: "first"}, {name: "second", packages: slices.Sorted(maps.Keys(packages.packages))}}
	for _, c := range []struct {
		from, to string
		reach    int
		want     catch
		wantErr  error
	}{
		{from: "Tested = true", to: "Tested = false", want: catch{"second", "near TestSafe"}},
		{from: "Tested = true", to: "Tested = unknown", wantErr: errBuild},
		{from: "Untested = true", to: "Untested = false", reach: 1, wantErr: errSurvived},
		{from: "Untested = true", to: "Untested = false", wantErr: errBroken},
	} {
		s := search{goCommand: "go", graph: packages, tiers: tiers, reach: c.reach}
		got, err := s.run(mutation{file: "core/core.go", from: c.from, to: c.to}, t.Output())
		if got != c.want || !errors.Is(err, c.wantErr) {
			t.Errorf("%s: got %v, %v; want %v, %v", c.to, got, err, c.want, c.wantErr)
		}
	}
}
