// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// unlisted returns the exported names of the module in dir that are neither in the declarations of the latest release nor in
// public. Each is a line of public: a package and a name, such as "engine/api Client.Close".
func unlisted(dir, release, public string) ([]string, error) {
	fset := token.NewFileSet()
	old, imports, err := parse(fset, release)
	if err != nil {
		return nil, err
	}
	module, all, err := load(dir, imports...)
	if err != nil {
		return nil, err
	}
	known := map[string]bool{}
	for line := range strings.Lines(public) {
		known[strings.TrimSpace(line)] = true
	}
	for _, r := range old {
		for _, name := range exported(r.check(fset, all, func(error) {})) { // compare reports those errors
			known[relative(module, r.path)+" "+name] = true
		}
	}
	var added []string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if !promised(module, path) || all[path].Name == "main" {
			continue
		}
		for _, name := range exported(all[path].Types) {
			if line := relative(module, path) + " " + name; !known[line] {
				added = append(added, line)
			}
		}
	}
	return added, nil
}

// exported returns the names that a package exports, with the fields and methods of its types.
func exported(p *types.Package) (names []string) {
	for _, name := range p.Scope().Names() {
		obj := p.Scope().Lookup(name)
		if !obj.Exported() {
			continue
		}
		names = append(names, name)
		if _, isType := obj.(*types.TypeName); !isType {
			continue
		}
		for _, member := range membersOf(obj.Type()) {
			if member.Exported() {
				names = append(names, name+"."+member.Name())
			}
		}
	}
	return names
}

func membersOf(t types.Type) (members []types.Object) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			members = append(members, field)
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		members = append(members, method.Obj())
	}
	return members
}
