// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

// allTags selects every test file.
const allTags = "root,programs,long"

// A goPackage is a part of the output of go list.
type goPackage struct {
	ImportPath   string
	Module       struct{ Path string }
	Imports      []string
	TestImports  []string
	XTestImports []string
}

// A graph has the packages of the module, by import path.
type graph struct {
	module   string
	packages map[string]goPackage
}

func loadGraph(goCommand string) (graph, error) {
	cmd := exec.Command(goCommand, "list", "-tags", allTags, "-json=ImportPath,Module,Imports,TestImports,XTestImports", "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return graph{}, fmt.Errorf("listing the packages: %w", err)
	}
	g := graph{packages: map[string]goPackage{}}
	decoder := json.NewDecoder(bytes.NewReader(out))
	for decoder.More() {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return graph{}, fmt.Errorf("reading the list of packages: %w", err)
		}
		g.module = p.Module.Path
		g.packages[p.ImportPath] = p
	}
	return g, nil
}

// dependents returns the candidates whose tests link a file. Those with the shortest chain of imports come first, and
// among them those in the nearest directory.
func (g graph) dependents(file string, candidates []string) []string {
	target := path.Join(g.module, path.Dir(file))
	distances := map[string]int{}
	var found []string
	for _, candidate := range candidates {
		distance, linked := g.distance(candidate, target)
		if linked {
			distances[candidate] = distance
			found = append(found, candidate)
		}
	}
	slices.SortFunc(found, func(a, b string) int {
		return cmp.Or(
			cmp.Compare(distances[a], distances[b]),
			cmp.Compare(sharedDepth(b, target), sharedDepth(a, target)),
			cmp.Compare(a, b),
		)
	})
	return found
}

// distance returns the number of imports between the tests of a package and the target.
func (g graph) distance(tested, target string) (distance int, linked bool) {
	p := g.packages[tested]
	if len(p.TestImports)+len(p.XTestImports) == 0 {
		return 0, false
	}
	if tested == target {
		return 0, true
	}
	seen := map[string]bool{}
	level := slices.Concat(p.Imports, p.TestImports, p.XTestImports)
	for distance = 1; len(level) > 0; distance++ {
		if slices.Contains(level, target) {
			return distance, true
		}
		var next []string
		for _, name := range level {
			if !seen[name] {
				seen[name] = true
				next = append(next, g.packages[name].Imports...)
			}
		}
		level = next
	}
	return 0, false
}

// sharedDepth returns the number of leading elements that two paths have in common.
func sharedDepth(a, b string) int {
	first := strings.Split(a, "/")
	second := strings.Split(b, "/")
	depth := 0
	for depth < min(len(first), len(second)) && first[depth] == second[depth] {
		depth++
	}
	return depth
}
