// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wiring

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// assertable lists, by package, the expressions whose dynamic type may be inspected. None of them is a backend or an Access.
var assertable = map[string][]string{
	"aclhttp":   {"ttl"},                                             // a JSON value
	"agenthttp": {"e.node.Log"},                                      // the caller's logger
	"authz":     {"about.Next"},                                      // a row of the catalog
	"blocking":  {"w"},                                               // a ResponseWriter
	"compress":  {"compressors.Get()"},                               // a sync.Pool
	"kvhttp":    {"buffers.Get()", "largeBuffers.Get()", "row", "v"}, // two pools, a row of the catalog, a JSON value
	"request":   {"v", "w"},                                          // a request's body, a ResponseWriter
}

// TestNoAssertionsOnBackends keeps the wiring visible to the compiler. It refuses every type assertion and type switch
// that is not listed, because a backend can be assigned to a variable of any name.
func TestNoAssertionsOnBackends(t *testing.T) {
	files := token.NewFileSet()
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			assertion, ok := node.(*ast.TypeAssertExpr)
			if !ok {
				continue
			}
			operand := types.ExprString(assertion.X)
			if !strings.HasPrefix(operand, "ctx.Value(") && !slices.Contains(assertable[file.Name.Name], operand) {
				t.Errorf("%s: type assertion on %s: add the method to the package's Backend, or list a value that is not a backend in assertable",
					files.Position(node.Pos()), operand)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
