// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

// TestEverythingIsOnAPage checks that each name that a user can write, such as a key, a variable or a route, can be
// looked up on one reference page.
func TestEverythingIsOnAPage(t *testing.T) {
	variable := regexp.MustCompile(`^HOLDFAST_[A-Z_]+[A-Z]$`)
	route := regexp.MustCompile(`^(?:GET |PUT |POST )?(/(?:v1|_status|ui)/?[\w/]*)$`)
	magic := regexp.MustCompile(`^(holdfast-(?:store|failover|conversion|node|local-cluster|provision)|H[FK][A-Z]*)\x00*$`)
	sinkKey := regexp.MustCompile(`^[a-z]+(?:-[a-z]+)+$`)
	program := []string{"../../engine", "../../hostagent", "../../internal"}
	keys := fields(reflect.TypeFor[engineconfig.File](), "agent")
	isKey := func(name string) bool { return slices.Contains(keys, name) }
	for _, tc := range []struct {
		page string // or several, separated by spaces
		what string
		all  []string
	}{
		{"configuration.md", "key", keys},
		{"configuration.md", "key of logs.yaml", literals(t, sinkKey, "../../internal/shared/logs/decode.go")},
		{"configuration.md", "variable", literals(t, variable, program...)},
		{"../../contributing/formats.md", "format", literals(t, magic, program...)},
		{"performance.md", "figure of README.md", regexp.MustCompile(`\b[\d.]+ m?s\b`).FindAllString(read(t, "../../README.md"), -1)},
		{"node-spec.md", "field", slices.DeleteFunc(fields(reflect.TypeFor[agentapi.Spec]()), isKey)},
		{"api-keys.md api-services.md api-cluster.md api-status.md acl.md console.md", "path", literals(t, route, "../../engine/internal/endpoint/routes/router.go", "../../engine/internal/endpoint/routes/table.go", "../../hostagent/agentapi/handler.go")},
	} {
		var text string
		for page := range strings.FieldsSeq(tc.page) {
			text += read(t, page)
		}
		if len(tc.all) == 0 {
			t.Errorf("%s: no %s was found in the code", tc.page, tc.what)
		}
		for _, name := range tc.all {
			if !strings.Contains(text, name) {
				t.Errorf("%s does not have the %s %s", tc.page, tc.what, name)
			}
		}
	}
}

// fields returns the JSON field names of a type, including those of nested types. It omits the options whose tag "on"
// is one of except.
func fields(of reflect.Type, except ...string) []string {
	names := map[string]bool{}
	var add func(reflect.Type)
	add = func(of reflect.Type) {
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
			of = of.Elem()
		}
		if of.Kind() != reflect.Struct {
			return
		}
		for f := range of.Fields() {
			if slices.Contains(except, f.Tag.Get("on")) {
				continue
			}
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
				names[name] = true
			}
			add(f.Type)
		}
	}
	add(of)
	return slices.Sorted(maps.Keys(names))
}

// literals returns the matching string literals in the given source files and directories. If match has a group, it
// returns the group's text.
func literals(t *testing.T, match *regexp.Regexp, places ...string) []string {
	t.Helper()
	found := map[string]bool{}
	for _, place := range places {
		err := filepath.WalkDir(place, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				lit, ok := n.(*ast.BasicLit)
				if !ok || lit.Kind != token.STRING {
					return true
				}
				s, err := strconv.Unquote(lit.Value)
				if m := match.FindStringSubmatch(s); err == nil && m != nil {
					found[m[len(m)-1]] = true
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return slices.Sorted(maps.Keys(found))
}
