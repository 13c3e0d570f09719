// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package modules checks the Terraform modules in this directory against the schema of holdfast_cluster. It needs no
// terraform binary; `make test-long SUITE=terraform-modules` runs the modules' own tests.
package modules

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

var modules = []string{"gce", "aws", "azure"}

// TestAttributes checks that a module's user can set every attribute of holdfast_cluster, unless the module's README
// gives a reason. It has been seen to fail for a missing argument, for an attribute that a variable's type lacks, and for
// a row that no longer applies.
func TestAttributes(t *testing.T) {
	attributes := settable("", model.Schema(t.Context()).Attributes)
	for _, name := range modules {
		t.Run(name, func(t *testing.T) {
			m := parse(t, name)
			listed := reasons(t, name)
			unused := slices.Clone(listed)
			for _, attribute := range attributes {
				path := strings.Split(attribute, ".")
				if m.cluster[path[0]] != nil && m.passes(m.cluster[path[0]].Expr, path[1:], nil) {
					continue
				}
				covers := func(entry string) bool { return strings.HasPrefix(attribute+".", entry+".") }
				if !slices.ContainsFunc(listed, covers) {
					t.Errorf("%s cannot be set: run make generate, pass it through from a variable, or give the reason in %s/README.md", attribute, name)
				}
				unused = slices.DeleteFunc(unused, covers)
			}
			for _, entry := range unused {
				t.Errorf("%s/README.md lists %s, which is passed through or does not exist", name, entry)
			}
		})
	}
}

// TestSharedFiles checks the files of which several modules have a copy, so that a module works without its siblings.
func TestSharedFiles(t *testing.T) {
	for file, in := range map[string][]string{"variables_shared.tf": modules, "io_timeout.tf": {"aws", "azure"}} {
		for _, name := range in[1:] {
			if diff := cmp.Diff(read(t, in[0], file), read(t, name, file)); diff != "" {
				t.Errorf("%s differs (-%s +%s):\n%s", file, in[0], name, diff)
			}
		}
	}
}

// TestVariablesKeepKeys checks that no variable can discard a misspelled key. One without an exact type either reaches
// the provider, or is validated against its defaults.
func TestVariablesKeepKeys(t *testing.T) {
	isAny := func(keyword hcl.Traversal) bool { return keyword.RootName() == "any" }
	for _, name := range modules {
		m := parse(t, name)
		source := read(t, name, "variables.tf") + read(t, name, "variables_shared.tf")
		if strings.Contains(source+read(t, name, generatedFile), "optional(") {
			t.Errorf("%s has an object type with optional keys", name)
		}
		for variable := range m.handwritten {
			constraint := m.variables[variable]
			exact := constraint != nil && !slices.ContainsFunc(constraint.Expr.Variables(), isAny)
			if !exact && !strings.Contains(source, "keys(local."+variable+"_defaults))) == 0") {
				t.Errorf("%s: the variable %s has neither an exact type nor a validation of its keys", name, variable)
			}
		}
	}
}

// TestProviderIsConstrained checks that a module requires the minor version of the provider whose schema it follows.
func TestProviderIsConstrained(t *testing.T) {
	minor := regexp.MustCompile(`\d+\.\d+`).FindString(build.Version(""))
	want := "holdfastdb/holdfast\"\n      version = \"~> " + minor + ".0\"\n"
	for _, name := range append([]string{"gce-clients"}, modules...) {
		if !strings.Contains(read(t, name, "versions.tf"), want) {
			t.Errorf("%s/versions.tf does not require version ~> %s.0 of Holdfast's provider", name, minor)
		}
	}
}

// settable returns the sorted paths of the attributes that a configuration can set, without indexes and map keys.
func settable(prefix string, attributes map[string]schema.Attribute) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !attributes[name].IsOptional() && !attributes[name].IsRequired() {
			continue
		}
		switch a := attributes[name].(type) {
		case schema.SingleNestedAttribute:
			paths = append(paths, settable(prefix+name+".", a.Attributes)...)
		case schema.ListNestedAttribute:
			paths = append(paths, settable(prefix+name+".", a.NestedObject.Attributes)...)
		case schema.MapNestedAttribute:
			paths = append(paths, settable(prefix+name+".", a.NestedObject.Attributes)...)
		default:
			paths = append(paths, prefix+name)
		}
	}
	return paths
}

var (
	row    = regexp.MustCompile("(?m)^\\| (`[^|]+`) \\| \\S[^|]* \\|$")
	quoted = regexp.MustCompile("`([^`]+)`")
)

// reasons returns the attributes for which a module's README has a reason.
func reasons(t *testing.T, name string) (attributes []string) {
	t.Helper()
	_, section, _ := strings.Cut(read(t, name, "README.md"), "\n## Attributes without a variable\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, r := range row.FindAllStringSubmatch(section, -1) {
		for _, q := range quoted.FindAllStringSubmatch(r[1], -1) {
			attributes = append(attributes, q[1])
		}
	}
	return attributes
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// module holds the declarations of a module that determine the arguments of its cluster.
type module struct {
	cluster   hclsyntax.Attributes
	locals    hclsyntax.Attributes
	variables map[string]*hclsyntax.Attribute // the type of each; nil allows any
	// handwritten has the variables that are declared outside of generatedFile.
	handwritten map[string]bool
}

func parse(t *testing.T, dir string) module {
	t.Helper()
	m := module{locals: hclsyntax.Attributes{}, variables: map[string]*hclsyntax.Attribute{}, handwritten: map[string]bool{}}
	files, err := filepath.Glob(filepath.Join(dir, "*.tf"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		for _, b := range parseFile(t, name).Blocks {
			switch {
			case b.Type == "locals":
				maps.Copy(m.locals, b.Body.Attributes)
			case b.Type == "variable":
				m.variables[b.Labels[0]] = b.Body.Attributes["type"]
				if filepath.Base(name) != generatedFile {
					m.handwritten[b.Labels[0]] = true
				}
			case b.Type == "resource" && b.Labels[0] == "holdfast_cluster":
				m.cluster = b.Body.Attributes
			}
		}
	}
	return m
}

func parseFile(t *testing.T, name string) *hclsyntax.Body {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(read(t, name)), name, hcl.InitialPos)
	body, ok := file.Body.(*hclsyntax.Body)
	if diags.HasErrors() || !ok {
		t.Fatal(diags)
	}
	return body
}

// loops maps the value variable of each enclosing for expression to its collection.
type loops map[string]hclsyntax.Expression

// passes reports whether the attribute at path in the value of e can come from a variable. A collection is treated like
// its elements. Type constraints have the syntax of expressions, so they are followed in the same way.
func (m module) passes(e hclsyntax.Expression, path []string, scope loops) bool {
	anyOf := func(all ...hclsyntax.Expression) bool {
		return slices.ContainsFunc(all, func(e hclsyntax.Expression) bool { return m.passes(e, path, scope) })
	}
	switch e := e.(type) {
	case *hclsyntax.ObjectConsExpr:
		return len(path) > 0 && slices.ContainsFunc(e.Items, func(item hclsyntax.ObjectConsItem) bool {
			return hcl.ExprAsKeyword(item.KeyExpr) == path[0] && m.passes(item.ValueExpr, path[1:], scope)
		})
	case *hclsyntax.TupleConsExpr:
		return anyOf(e.Exprs...)
	case *hclsyntax.FunctionCallExpr:
		return anyOf(e.Args...)
	case *hclsyntax.ConditionalExpr:
		return anyOf(e.TrueResult, e.FalseResult)
	case *hclsyntax.ForExpr:
		inner := loops{}
		maps.Copy(inner, scope)
		inner[e.ValVar] = e.CollExpr
		return m.passes(e.ValExpr, path, inner)
	case *hclsyntax.ScopeTraversalExpr:
		var names []string
		for _, step := range e.Traversal {
			if a, ok := step.(hcl.TraverseAttr); ok {
				names = append(names, a.Name)
			}
		}
		return m.refers(e.Traversal.RootName(), slices.Concat(names, path), scope)
	default:
		return false
	}
}

// refers is passes for a reference or a type's keyword.
func (m module) refers(root string, path []string, scope loops) bool {
	switch root {
	case "var":
		if keys := m.locals[path[0]+"_defaults"]; keys != nil && len(path) > 1 {
			object, _ := keys.Expr.Value(nil) // it is a literal
			return object.Type().HasAttribute(path[1])
		}
		constraint, declared := m.variables[path[0]]
		return declared && (constraint == nil || m.passes(constraint.Expr, path[1:], nil))
	case "local":
		return m.locals[path[0]] != nil && m.passes(m.locals[path[0]].Expr, path[1:], nil)
	case "any":
		return true
	case "string", "number", "bool":
		return len(path) == 0
	default:
		return scope[root] != nil && m.passes(scope[root], path, scope)
	}
}
