// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// textBoundaries are the functions that may inspect the text of an error, because its source offers nothing else.
var textBoundaries = map[string]string{
	"api.Is":                   "Consul's API has no error codes",
	"api.noQuery":              "Consul's API has no error codes",
	"api.noExplanations":       "a released node has no error code for an unknown route",
	"api.callHistory":          "a released node has no error code for an unknown route",
	"api.SessionRenew":         "Consul's API has no error codes",
	"api.lockOp":               "Consul's API has no error codes",
	"api.deleteACL":            "Consul's API has no error codes",
	"api.RemoveServer":         "Consul's API has no error codes",
	"operator.alreadyLeads":    "a released node has no error code for a transfer to the leader",
	"migrate.isTransient":      "Consul's API has no error codes",
	"migrate.complete":         "Consul's API has no error codes",
	"migrate.caller":           "the lines of Consul's log have no codes",
	"migrate.setHolderOfLarge": "Consul's API has no error codes",
	"migrate.expiresTooSoon":   "Consul's API has no error codes",
	"consulagent.isOutage":     "Consul's API has no error codes",
	"consulagent.isRefusal":    "Consul's API has no error codes",
	"failover.readStable":      "raft.StableStore defines a missing key by its text",
	"membership.optional":      "raft.StableStore defines a missing key by its text",
	"plan.lenientProblem":      "0.6.0 reports two different problems with the same kind",
	"command.flagError":        "package flag has no typed errors",
	"handshake.causeOf":        "package tls has no type for a missing certificate",
	"logs.Parse":               "the YAML parser has no typed errors",
	"textfile.syntax":          "json.SyntaxError has only a message",
	"problem.Detail":           "it checks punctuation only",
}

// TestErrorsAreNotClassifiedByText finds production code that branches on the message of an error. It follows
// local variables, but not calls.
func TestErrorsAreNotClassifiedByText(t *testing.T) {
	fset := token.NewFileSet()
	used := map[string]bool{}
	err := filepath.WalkDir(".", func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := e.Name()
		if e.IsDir() && path != "." && (name[0] == '.' || strings.HasSuffix(name, "test") || slices.Contains([]string{"testdata", "tools", "bin"}, name)) {
			return filepath.SkipDir
		}
		if filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			where := file.Name.Name
			if f, ok := decl.(*ast.FuncDecl); ok {
				where += "." + f.Name.Name
			}
			for _, match := range textMatches(decl) {
				used[where] = true
				if textBoundaries[where] == "" {
					t.Errorf("%s: %s inspects the text of an error: use errors.Is or errors.AsType", fset.Position(match.Pos()), where)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for where := range textBoundaries {
		if !used[where] {
			t.Errorf("%s no longer inspects the text of an error: remove it from textBoundaries", where)
		}
	}
}

func TestTextMatches(t *testing.T) {
	for code, want := range map[string]bool{
		`_ = strings.Contains(err.Error(), "x")`:                        true,
		`_ = strings.HasSuffix(strings.TrimSpace(e.Body), "x")`:         true,
		`s := strings.ToLower(err.Error()); _ = pattern.MatchString(s)`: true,
		`_, _ = utf8.DecodeRuneInString(e.What)`:                        true,
		`_ = err.Error() == "x"`:                                        true,
		`_ = ErrX.Error() != err.Error()`:                               true,
		`switch err.Error() {}`:                                         true,
		`_ = strings.Contains(name, "x")`:                               false,
		`_ = strings.TrimPrefix(err.Error(), "x")`:                      false,
		`_ = err.Error() != e.last.Error()`:                             false, // suppresses repeated log lines
		`_ = e.Why == "" || future.Error() != nil`:                      false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f(err error, e *E) {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(textMatches(file.Decls[0])) > 0; got != want {
			t.Errorf("%s: found = %t, want %t", code, got, want)
		}
	}
}

var (
	// messageField matches the fields in which the project's errors keep their message.
	messageField = regexp.MustCompile(`^(Body|What|Why|Message)$`)
	textSearch   = regexp.MustCompile(`^(strings|bytes)\.(Contains|Has|Cut|Index|LastIndex|Equal)|^utf8\.Decode|\.(Match|Find\w*)(String|Submatch)`)
	textEdit     = regexp.MustCompile(`^(strings|bytes)\.(Trim|To|Replace)|^(string|\[\]byte)$`)
)

// textMatches returns the places in decl that search the text of an error or compare it with a fixed text.
func textMatches(decl ast.Decl) (found []ast.Node) {
	vars := locals{}
	ast.Inspect(decl, func(n ast.Node) bool {
		match := false
		switch n := n.(type) {
		case *ast.Field:
			for _, name := range n.Names {
				vars.assign(name, nil)
			}
		case *ast.ValueSpec:
			for _, name := range n.Names {
				vars.assign(name, nil)
			}
		case *ast.RangeStmt:
			vars.assign(n.Value, nil)
		case *ast.AssignStmt:
			for i, left := range n.Lhs {
				vars.assign(left, n.Rhs[min(i, len(n.Rhs)-1)])
			}
		case *ast.CallExpr:
			match = len(n.Args) > 0 && vars.isMessage(n.Args[0]) && textSearch.MatchString(types.ExprString(n.Fun))
		case *ast.BinaryExpr:
			match = (n.Op == token.EQL || n.Op == token.NEQ) &&
				(vars.isMessage(n.X) && vars.isFixed(n.Y) || vars.isMessage(n.Y) && vars.isFixed(n.X))
		case *ast.SwitchStmt:
			match = vars.isMessage(n.Tag)
		}
		if match {
			found = append(found, n)
		}
		return true
	})
	return found
}

// locals records for each local variable whether it holds the message of an error.
type locals map[string]bool

func (l locals) assign(left, value ast.Expr) {
	if id, ok := left.(*ast.Ident); ok {
		l[id.Name] = l.isMessage(value)
	}
}

func (l locals) isMessage(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return l[e.Name]
	case *ast.SelectorExpr:
		return messageField.MatchString(e.Sel.Name)
	case *ast.CallExpr:
		name := types.ExprString(e.Fun)
		if len(e.Args) == 0 {
			return strings.HasSuffix(name, ".Error")
		}
		return textEdit.MatchString(name) && l.isMessage(e.Args[0])
	}
	return false
}

// isFixed reports whether e is a non-empty text that does not depend on a local variable.
func (l locals) isFixed(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Value != `""`
	case *ast.Ident:
		_, local := l[e.Name]
		return !local && e.Name != "nil"
	case *ast.SelectorExpr:
		return l.isFixed(e.X) && e.Sel.Name != "NoBody" // the Body of an http.Request is not a message
	case *ast.CallExpr:
		return len(e.Args) == 0 && l.isFixed(e.Fun)
	}
	return false
}
