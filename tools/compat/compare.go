// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"math/bits"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// released holds the declarations of one package at the time of the release.
type released struct {
	path string
	file *ast.File
}

// compare returns the incompatible changes between the declarations in text and the module in dir, and the number of
// packages compared.
//
// Each released package is type-checked against the current versions of the other packages, as a program written for
// the release would be. A type that has moved and left an alias therefore counts as the same type.
func compare(dir, text string) (gone []string, count int, err error) {
	fset := token.NewFileSet()
	old, imports, err := parse(fset, text)
	if err != nil {
		return nil, 0, err
	}
	module, all, err := load(dir, imports...)
	if err != nil {
		return nil, 0, err
	}
	for _, r := range old {
		name := relative(module, r.path)
		now := all[r.path]
		switch {
		case now == nil:
			gone = append(gone, name+": the package is gone")
		case now.Name != r.file.Name.Name:
			gone = append(gone, fmt.Sprintf("%s: was package %s, is package %s", name, r.file.Name.Name, now.Name))
		default:
			for _, line := range changes(fset, r, now.Types, all) {
				gone = append(gone, name+": "+line)
			}
		}
	}
	return gone, len(old), nil
}

// parse parses the output of declare. imports lists the imported packages that the text does not declare itself.
func parse(fset *token.FileSet, text string) (all []released, imports []string, err error) {
	outside := map[string]bool{}
	for i, section := range strings.Split("\n"+text, "\n"+header) {
		name, src, _ := strings.Cut(section, "\n")
		if i == 0 {
			continue // a comment about the file
		}
		file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, released{name, file})
		for _, spec := range file.Imports {
			p, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return nil, nil, err
			}
			outside[followMove(spec, p)] = true
		}
	}
	if len(all) == 0 {
		return nil, nil, fmt.Errorf("no line begins with %q: the file declares no package", header)
	}
	for _, r := range all {
		delete(outside, r.path)
	}
	return all, slices.Sorted(maps.Keys(outside)), nil
}

// today is a types.Importer that returns the current version of each package.
type today map[string]*packages.Package

func (i today) Import(path string) (*types.Package, error) {
	if p, ok := i[path]; ok {
		return p.Types, nil
	}
	return nil, fmt.Errorf("package %s is gone", path)
}

// check type-checks a released package against the current versions of the others, and passes each error to report.
func (r released) check(fset *token.FileSet, all map[string]*packages.Package, report func(error)) *types.Package {
	conf := types.Config{Importer: today(all), IgnoreFuncBodies: true, Error: report}
	p, _ := conf.Check(r.path, fset, []*ast.File{r.file}, nil)
	return p
}

func changes(fset *token.FileSet, r released, now *types.Package, all map[string]*packages.Package) (gone []string) {
	old := r.check(fset, all, func(err error) { // the release refers to a name that another package has lost
		if e, ok := errors.AsType[types.Error](err); ok && !e.Soft { // a generic function without a body is a soft error
			gone = append(gone, e.Msg)
		}
	})
	if moved := movedTypes(old, now); len(moved) > 0 {
		here, err := rehoused(now, moved, all)
		if err != nil {
			return append(gone, fmt.Sprintf("types that moved to other packages cannot be compared: %v", err))
		}
		now = here
	}
	for _, c := range apidiff.Changes(old, now).Changes {
		name, _, _ := strings.Cut(c.Message, ":")
		if !c.Compatible && !grown(old.Scope().Lookup(name), now.Scope().Lookup(name)) {
			gone = append(gone, c.Message)
		}
	}
	return append(gone, keys(old, now)...)
}

// grown reports whether a bit mask constant has only gained bits, which apidiff reports as a changed value.
func grown(old, now types.Object) bool {
	before, ok1 := old.(*types.Const)
	after, ok2 := now.(*types.Const)
	if !ok1 || !ok2 {
		return false
	}
	if named, ok := before.Type().(*types.Named); !ok || types.TypeString(named, nil) != types.TypeString(after.Type(), nil) {
		return false
	}
	a, ok1 := constant.Uint64Val(before.Val())
	b, ok2 := constant.Uint64Val(after.Val())
	return ok1 && ok2 && bits.OnesCount64(a) > 1 && a&b == a
}

// movedTypes returns the types that the released package (old) declares and that the current package (now) only aliases. It
// maps each type in its new package to its name in this one.
func movedTypes(old, now *types.Package) map[*types.TypeName]string {
	moved := map[*types.TypeName]string{}
	for _, name := range old.Scope().Names() {
		before, ok1 := old.Scope().Lookup(name).(*types.TypeName)
		after, ok2 := now.Scope().Lookup(name).(*types.TypeName)
		if !ok1 || !ok2 || before.IsAlias() || !after.IsAlias() {
			continue
		}
		if named, ok := types.Unalias(after.Type()).(*types.Named); ok && named.Obj().Pkg() != now {
			moved[named.Obj()] = name
		}
	}
	return moved
}

// rehoused returns a copy of the current package (now) that declares the moved types itself, because apidiff treats types
// from different packages as different.
func rehoused(now *types.Package, moved map[*types.TypeName]string, all map[string]*packages.Package) (*types.Package, error) {
	src, err := declaration(now, moved)
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, now.Path(), src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var hard []error
	conf := types.Config{Importer: today(all), IgnoreFuncBodies: true, Error: func(err error) {
		if e, ok := errors.AsType[types.Error](err); !ok || !e.Soft { // a generic function without a body is a soft error
			hard = append(hard, err)
		}
	}}
	p, _ := conf.Check(now.Path(), fset, []*ast.File{file}, nil) // each error went to conf.Error
	return p, errors.Join(hard...)
}

// formats are the struct tag keys that define external field names. A name may move between them, because another
// library may read it.
var formats = []string{"json", "mapstructure", "yaml"}

// keys lists the JSON and configuration keys that exported types have lost. apidiff does not detect changed struct
// tags.
func keys(old, now *types.Package) (gone []string) {
	for _, name := range old.Scope().Names() {
		before, ok1 := fieldsOf(old.Scope().Lookup(name))
		after, ok2 := fieldsOf(now.Scope().Lookup(name))
		if !ok1 || !ok2 {
			continue // apidiff reports types that were removed or are no longer structs
		}
		have := tagged(after)
		for _, key := range slices.Sorted(maps.Keys(tagged(before))) {
			if !have[key] {
				gone = append(gone, fmt.Sprintf("%s: the key %q of JSON or configuration: removed", name, key))
			}
		}
	}
	return gone
}

func fieldsOf(obj types.Object) (*types.Struct, bool) {
	if _, ok := obj.(*types.TypeName); !ok || !obj.Exported() {
		return nil, false
	}
	s, ok := obj.Type().Underlying().(*types.Struct)
	return s, ok
}

// tagged returns the external names of a struct's fields, including those of untagged embedded structs.
func tagged(s *types.Struct) map[string]bool {
	found := map[string]bool{}
	for i := range s.NumFields() {
		named := false
		for _, format := range formats {
			name, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get(format), ",")
			if name != "" {
				named, found[name] = true, name != "-"
			}
		}
		if f := s.Field(i); f.Embedded() && !named {
			t := f.Type()
			if p, ok := t.Underlying().(*types.Pointer); ok {
				t = p.Elem()
			}
			if inner, ok := t.Underlying().(*types.Struct); ok {
				maps.Copy(found, tagged(inner))
			}
		}
	}
	delete(found, "-")
	return found
}
