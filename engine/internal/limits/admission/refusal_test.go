// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// An exchange records every refusal that a route sends. This test finds the code that could get around it: code that calls
// NoRefusal, and code other than a route that names the status of a refusal or sends one. Add a file only if it records its
// refusals, or has none.
func TestEveryRefusalPassesAnExchange(t *testing.T) {
	want := []string{
		"internal/backup/destination/drivers/retry.go", // reads the status of another server
		"internal/endpoint/agenthttp/service.go",       // 429 is a warning about health
		"internal/endpoint/operatorhttp/autopilot.go",  // the same
		"internal/peer/relay/relay.go",                 // runs in an exchange, and copies what a server has recorded
		"internal/peer/relay/send.go",                  // reads the status of a server
		"internal/peer/relay/upgrade.go",               // repeats what a server has recorded
		"internal/server/clientnode/catalog.go",        // reads the status of a server
		"internal/server/consulfront/agent.go",         // reads the status of Consul's agent
		"internal/server/consulfront/attempt.go",       // exempts only a response of Consul's agent that reaches the client
		"internal/server/fastpath/conn.go",             // calls Conn.Rejected
		"internal/server/links/links.go",               // calls Ledger.Record
		"internal/server/links/status.go",              // the node polls instead, and those requests pass an exchange
		"internal/service/consulagent/return.go",       // reads the status of Consul's agent
		"internal/service/servicedef/check.go",         // reads the status of a checked service
	}
	refusing := []string{"StatusRequestTimeout", "StatusRequestEntityTooLarge", "StatusTooManyRequests", "StatusRequestHeaderFieldsTooLarge", "Respond", "429"}
	exempt := []string{"api/", "internal/limits/admission/", "internal/limits/budget/", "internal/consensus/"} // raft has a Respond too
	engine := os.DirFS("../../..")
	var got []string
	err := fs.WalkDir(engine, ".", func(path string, _ fs.DirEntry, err error) error {
		within := func(dir string) bool { return strings.HasPrefix(path, dir) }
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || slices.ContainsFunc(exempt, within) {
			return err
		}
		source, err := fs.ReadFile(engine, path)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			var word string
			switch n := node.(type) {
			case *ast.SelectorExpr:
				word = n.Sel.Name
			case *ast.BasicLit:
				word = n.Value
			}
			if word == "NoRefusal" || (!within("internal/endpoint/") && slices.Contains(refusing, word)) {
				got = append(got, path)
				break
			}
		}
		return nil
	})
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
}
