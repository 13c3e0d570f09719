// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

const before = `package p

import "io"

type hidden struct{ Depth int }

type T struct {
	hidden
	Name string ` + "`json:\"name\"`" + `
	Size int ` + "`json:\"size,omitempty\"`" + `
	n    int
}

func (t *T) Close() error { return nil }

type Kind uint8

const (
	A Kind = 1 << iota
	B
	Both = A | B
)

func Clone[V any](v V) V { return v }

const Tenth = 0.1

var ErrGone = io.EOF

func Open(name string) (*T, error) { return nil, ErrGone }
`

func TestChanges(t *testing.T) {
	old := check(t, before)
	src, err := declaration(old, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name, from, to string
		want           string // the expected change; empty if the change is compatible
	}{
		{name: "nothing"},
		{name: "added function", from: "type Kind", to: "func More() {}\ntype Kind"},
		{name: "added field", from: "n    int", to: "n    int\nMore int"},
		{name: "added bit", from: "B\n\tBoth = A | B", to: "B\n\tC\n\tBoth = A | B | C"},
		{name: "an alias", from: "type Kind uint8", to: "type other uint8\ntype Kind = other"},
		{name: "removed bit", from: "Both = A | B", to: "Both = A", want: "Both: value changed from 3 to 1"},
		{name: "another value", from: "0.1", to: "0.2", want: "Tenth: value changed from 0.1 to 0.2"},
		{name: "no function", from: "func Open", to: "func open", want: "Open: removed"},
		{name: "no generic function", from: "func Clone", to: "func clone", want: "Clone: removed"},
		{name: "another parameter", from: "name string)", to: "name []string)", want: "Open: changed from func(string) (*T, error) to func([]string) (*T, error)"},
		{name: "no method", from: "Close()", to: "Shut()", want: "(*T).Close: removed"},
		{name: "no variable", from: "ErrGone", to: "errGone", want: "ErrGone: removed"},
		{name: "no field", from: "Size int", to: "size int", want: "T.Size: removed"},
		{name: "no field of an embedded struct", from: "Depth int", to: "depth int", want: "T.Depth: removed"},
		{name: "another key", from: `"name\"`, to: `"title\"`, want: `T: the key "name" of JSON or configuration: removed`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			now := check(t, strings.ReplaceAll(before, strings.ReplaceAll(tc.from, `\"`, `"`), strings.ReplaceAll(tc.to, `\"`, `"`)))
			fset := token.NewFileSet()
			released, imports, err := parse(fset, "a comment\n"+header+"p\n"+string(src))
			if err != nil || len(released) != 1 {
				t.Fatal(released, err)
			}
			all := map[string]*packages.Package{}
			for _, name := range imports {
				p, err := sources.Import(name)
				if err != nil {
					t.Fatal(err)
				}
				all[name] = &packages.Package{Types: p}
			}
			got := changes(fset, released[0], now, all)
			if tc.want == "" && len(got) > 0 || tc.want != "" && !slices.Contains(got, tc.want) {
				t.Errorf("got %q, want %q; declared as\n%s", got, tc.want, src)
			}
		})
	}
}

// A type may move to another package and leave an alias. Its fields and methods are then compared at the new location.
func TestMoved(t *testing.T) {
	const (
		before = "package p; type U struct{ A int }; type T struct{ N int; Us []U }; func (T) M(U) {}; func F(T) U { return U{} }"
		after  = `package p; import "q"; type U = q.U; type T = q.T; func F(q.T) q.U { return q.U{} }`
		moved  = "package q; type U struct{ A int }; type T struct{ N int; Us []U; More string }; func (T) M(U) {}"
	)
	src, err := declaration(check(t, before), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ from, to, want string }{
		{},
		{"N int", "n int", "T.N: removed"},
		{"A int", "A string", "U.A: changed from int to string"},
		{"(T) M(U)", "(T) M(int)", "T.M: changed from func(U) to func(int)"},
	} {
		q := check(t, strings.Replace(moved, tc.from, tc.to, 1))
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "p.go", after, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		all := map[string]*packages.Package{"q": {Types: q}}
		now, err := (&types.Config{Importer: today(all)}).Check("p", fset, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		all["p"] = &packages.Package{Types: now}
		released, _, err := parse(fset, "\n"+header+"p\n"+string(src))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(changes(fset, released[0], now, all), "\n"); got != tc.want {
			t.Errorf("%s → %s: got %q, want %q", tc.from, tc.to, got, tc.want)
		}
	}
}

// sources reads each package of the standard library once.
var sources = importer.ForCompiler(token.NewFileSet(), "source", nil)

func check(t *testing.T, src string) *types.Package {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	conf := types.Config{Importer: sources}
	pkg, err := conf.Check(file.Name.Name, fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return pkg
}

func TestPromised(t *testing.T) {
	for name, want := range map[string]bool{
		"m": true, "m/engine": true, "m/engine/internal/x": false, "m/internal": false, "m/test/x": false, "m/engine/test": true, "mm": false, "fmt": false,
	} {
		if got := promised("m", name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
