// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// An upgrade of raft must find its private keys in one place. Tests may spell them, because they check the stored data.
func TestRaftKeysAreDeclaredOnce(t *testing.T) {
	const owner = "engine/internal/base/raftkey"
	literal := regexp.MustCompile(`"(CurrentTerm|LastVoteTerm|LastVoteCand)"`)
	walk(t, ".go", func(path, text string) {
		if !strings.HasPrefix(path, "engine/") || strings.HasSuffix(path, "_test.go") || filepath.Dir(path) == owner {
			return
		}
		if key := literal.FindString(text); key != "" {
			t.Errorf("%s spells raft's key %s: use %s", path, key, owner)
		}
	})
}

// A directive for a linter that does not run suggests a check that nothing performs.
func TestDirectivesNameEnabledLinters(t *testing.T) {
	config, err := os.ReadFile(".golangci.yml")
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`\n  enable:\n(    - .*\n)+`).Find(config)
	enabled := strings.Fields(string(list))
	directive := regexp.MustCompile(`//\s*nolint\b:?([\w,]*)`)
	walk(t, ".go", func(path, text string) {
		for _, match := range directive.FindAllStringSubmatch(text, -1) {
			for linter := range strings.SplitSeq(match[1], ",") {
				if !slices.Contains(enabled, linter) {
					t.Errorf("%s has a directive for the linter %q, which .golangci.yml does not enable: use a plain comment", path, linter)
				}
			}
		}
	})
}

// A lazy expression that is invalid would panic only at its first use, and the linter checks only calls of package regexp.
func TestLazyExpressionsCompile(t *testing.T) {
	checked := 0
	walk(t, ".go", func(path, text string) {
		if strings.HasSuffix(path, "_test.go") || !strings.Contains(text, "lazyregexp.New(") {
			return
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok || types.ExprString(call.Fun) != "lazyregexp.New" {
				continue
			}
			checked++
			expr, err := constantText(file, call.Args[0])
			if err == nil {
				_, err = regexp.Compile(expr)
			}
			if err != nil {
				t.Errorf("%s: %v", files.Position(call.Pos()), err)
			}
		}
	})
	if checked == 0 {
		t.Error("no expression was found")
	}
}

// constantText evaluates a concatenation of string literals, and of names that the same file declares as such.
func constantText(file *ast.File, e ast.Expr) (string, error) {
	switch e := e.(type) {
	case *ast.BasicLit:
		return strconv.Unquote(e.Value)
	case *ast.BinaryExpr:
		left, leftErr := constantText(file, e.X)
		right, rightErr := constantText(file, e.Y)
		return left + right, errors.Join(leftErr, rightErr)
	case *ast.Ident:
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 && spec.Names[0].Name == e.Name {
				return constantText(file, spec.Values[0])
			}
		}
	}
	return "", fmt.Errorf("%s is not a constant of this file", types.ExprString(e))
}
