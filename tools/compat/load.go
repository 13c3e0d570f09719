// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// load returns the packages of the module in dir, the packages that its public packages import, and the packages named in
// others.
func load(dir string, others ...string) (module string, all map[string]*packages.Package, err error) {
	list, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedImports | packages.NeedModule}, "./...")
	if err != nil {
		return "", nil, err
	}
	for _, p := range list {
		if p.Module != nil && promised(p.Module.Path, p.PkgPath) {
			others = slices.AppendSeq(others, maps.Keys(p.Imports))
		}
	}
	list, err = packages.Load(&packages.Config{
		Dir:  dir,
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedModule,
	}, append([]string{"./..."}, others...)...)
	if err != nil {
		return "", nil, err
	}
	all = map[string]*packages.Package{}
	for _, p := range list {
		for _, e := range p.Errors {
			err = errors.Join(err, fmt.Errorf("%s: %w", p.PkgPath, e))
		}
		if p.Module != nil && p.Module.Main {
			module = p.Module.Path
		}
		all[p.PkgPath] = p
	}
	if err == nil && module == "" {
		err = fmt.Errorf("no module in %s", dir)
	}
	return module, all, err
}

// promised reports whether a package is part of the module's public API.
func promised(module, path string) bool {
	rest, ok := strings.CutPrefix(path, module)
	if !ok || rest != "" && rest[0] != '/' {
		return false
	}
	parts := strings.Split(rest, "/")
	return !slices.Contains(parts, "internal") && (len(parts) < 2 || parts[1] != "test")
}
