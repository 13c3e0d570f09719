// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"fmt"
	"go/format"
	"go/types"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// header is the prefix of the line that starts each package in the file.
const header = "-- "

// declare writes Go source that declares the exported API of each public package. Functions have no bodies, variables
// have no values, and one blank field replaces all unexported fields of a struct.
func declare(w io.Writer, dir string) error {
	module, all, err := load(dir)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, "What the Go packages exported, function bodies and values left out. Written by write.sh of the folder above.\n"); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !promised(module, name) {
			continue
		}
		src, err := declaration(all[name].Types, nil)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if _, err := fmt.Fprintf(w, "%s%s\n%s", header, name, src); err != nil {
			return err
		}
	}
	return nil
}

type declarer struct {
	pkg     *types.Package
	moved   map[*types.TypeName]string
	imports map[string]string        // import path to local name
	todo    []*types.TypeName        // reachable unexported types that remain to be declared
	seen    map[*types.TypeName]bool // types that have been added to todo
	out     bytes.Buffer
}

// declaration returns the source for one package. The types in moved belong to other packages, but are declared in this
// one under the given names.
func declaration(pkg *types.Package, moved map[*types.TypeName]string) ([]byte, error) {
	d := &declarer{pkg: pkg, moved: moved, imports: map[string]string{}, seen: map[*types.TypeName]bool{}}
	if pkg.Name() != "main" { // for a command, only its path is part of the API
		for _, name := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(name); obj.Exported() {
				d.object(obj)
			}
		}
	}
	for len(d.todo) > 0 {
		next := d.todo[0]
		d.todo = d.todo[1:]
		d.object(next)
	}
	var src bytes.Buffer
	fmt.Fprintf(&src, "package %s\n\n", pkg.Name())
	for _, p := range slices.Sorted(maps.Keys(d.imports)) {
		name := d.imports[p]
		if name == path.Base(p) {
			name = ""
		}
		fmt.Fprintf(&src, "import %s %q\n", name, p)
	}
	src.Write(d.out.Bytes())
	return format.Source(src.Bytes())
}

// imported returns the local name of an imported package, choosing one on first use.
func (d *declarer) imported(p *types.Package) string {
	name, ok := d.imports[p.Path()]
	if !ok {
		name = p.Name()
		for i := 2; slices.Contains(slices.Collect(maps.Values(d.imports)), name) || d.pkg.Scope().Lookup(name) != nil; i++ {
			name = fmt.Sprint(p.Name(), i)
		}
		d.imports[p.Path()] = name
	}
	return name
}

// qualified matches the placeholder for a qualified name in a formatted type. Whether the type has moved depends on its
// name, which a types.Qualifier does not see.
var qualified = regexp.MustCompile("\x00([^\x00]+)\x00\\.(\\w+)")

// text formats a type as source, and queues the package's unexported types that it refers to.
func (d *declarer) text(t types.Type) string {
	d.reach(t, map[types.Type]bool{})
	others := map[string]*types.Package{}
	s := types.TypeString(t, func(p *types.Package) string {
		if p == d.pkg {
			return ""
		}
		others[p.Path()] = p
		return "\x00" + p.Path() + "\x00"
	})
	return qualified.ReplaceAllStringFunc(s, func(s string) string {
		m := qualified.FindStringSubmatch(s)
		p := others[m[1]]
		if obj, ok := p.Scope().Lookup(m[2]).(*types.TypeName); ok && d.moved[obj] != "" {
			return d.moved[obj]
		}
		return d.imported(p) + "." + m[2]
	})
}

func (d *declarer) reach(t types.Type, seen map[types.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	switch t := t.(type) {
	case *types.Alias:
		d.name(t.Obj())
	case *types.Named:
		d.name(t.Obj())
	case interface{ Elem() types.Type }: // a pointer, slice, array, map or channel
		d.reach(t.Elem(), seen)
		if m, ok := t.(*types.Map); ok {
			d.reach(m.Key(), seen)
		}
	case *types.Signature:
		for _, tuple := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range tuple.Variables() {
				d.reach(v.Type(), seen)
			}
		}
	case *types.Struct:
		for f := range t.Fields() {
			d.reach(f.Type(), seen)
		}
	case *types.Interface:
		for m := range t.ExplicitMethods() {
			d.reach(m.Type(), seen)
		}
		for e := range t.EmbeddedTypes() {
			d.reach(e, seen)
		}
	}
}

func (d *declarer) name(obj *types.TypeName) {
	if obj.Pkg() == d.pkg && !obj.Exported() && !d.seen[obj] {
		d.seen[obj] = true
		d.todo = append(d.todo, obj)
	}
}

func (d *declarer) object(obj types.Object) {
	switch obj := obj.(type) {
	case *types.Const:
		kind := ""
		if b, ok := obj.Type().(*types.Basic); !ok || b.Info()&types.IsUntyped == 0 {
			kind = d.text(obj.Type())
		}
		value := obj.Val().ExactString()
		if b, ok := obj.Type().Underlying().(*types.Basic); ok && b.Info()&types.IsFloat != 0 {
			value = "1.0 * " + value // 1/10 alone is an integer
		}
		fmt.Fprintf(&d.out, "const %s %s = %s\n", obj.Name(), kind, value)
	case *types.Var:
		fmt.Fprintf(&d.out, "var %s %s\n", obj.Name(), d.text(obj.Type()))
	case *types.Func:
		fmt.Fprintf(&d.out, "func %s%s\n", obj.Name(), strings.TrimPrefix(d.text(obj.Type()), "func"))
	case *types.TypeName:
		d.typeName(obj)
	}
}

func (d *declarer) typeName(obj *types.TypeName) {
	name := obj.Name()
	if target, ok := types.Unalias(obj.Type()).(*types.Named); ok && d.moved[target.Obj()] == name {
		obj = target.Obj()
	}
	if obj.IsAlias() {
		fmt.Fprintf(&d.out, "type %s = %s\n", name, d.text(types.Unalias(obj.Type())))
		return
	}
	if s, ok := obj.Type().Underlying().(*types.Struct); ok {
		fmt.Fprintf(&d.out, "\ntype %s %s\n", name, d.fields(s))
	} else {
		fmt.Fprintf(&d.out, "\ntype %s %s\n", name, d.text(obj.Type().Underlying()))
	}
	named, ok := obj.Type().(*types.Named)
	if !ok {
		return
	}
	var methods []string
	for m := range named.Methods() {
		if m.Exported() {
			sig := m.Signature()
			methods = append(methods, fmt.Sprintf("func (%s) %s%s\n", d.text(sig.Recv().Type()), m.Name(), strings.TrimPrefix(d.text(sig), "func")))
		}
	}
	slices.Sort(methods)
	d.out.WriteString(strings.Join(methods, ""))
}

// fields formats a struct with its exported fields and all embedded fields, which may promote others. The remaining
// fields are replaced by one blank field that preserves whether the struct is comparable.
func (d *declarer) fields(s *types.Struct) string {
	var b strings.Builder
	b.WriteString("struct {\n")
	hidden := false
	for i := range s.NumFields() {
		f := s.Field(i)
		switch {
		case f.Embedded():
			b.WriteString(d.text(f.Type()))
		case f.Exported():
			b.WriteString(f.Name() + " " + d.text(f.Type()))
		default:
			hidden = true
			continue
		}
		if tag := s.Tag(i); tag != "" {
			b.WriteString(" `" + tag + "`")
		}
		b.WriteString("\n")
	}
	switch {
	case hidden && types.Comparable(s):
		b.WriteString("_ struct{}\n")
	case hidden:
		b.WriteString("_ [0]func()\n")
	}
	b.WriteString("}")
	return b.String()
}

// relative returns a package's path relative to its module, for messages.
func relative(module, name string) string {
	if name == module {
		return path.Base(name)
	}
	return strings.TrimPrefix(name, module+"/")
}
