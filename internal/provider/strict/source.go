// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package strict

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	hcljson "github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"
)

// A declaration is a resource block in the files of a configuration.
type declaration struct {
	// name is the value of the attribute name, or "" unless it is a literal.
	name    string
	hasName bool
	ignored []entry
	// constants are the values of its braces and brackets that contain neither a reference nor a call.
	constants []cty.Value
}

// An entry is an element of ignore_changes.
type entry struct {
	path cty.Path
	// at is its file and line.
	at hcl.Range
}

// readDeclarations returns the provider's resource blocks in a root module and in its installed modules, by type. It
// skips what it cannot read or parse, because Terraform reports that.
func readDeclarations(root string) map[string][]declaration {
	all := map[string][]declaration{}
	schema := &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "resource", LabelNames: []string{"type", "name"}}}}
	for _, dir := range moduleDirectories(root) {
		blocks, overrides := map[address][]declaration{}, map[address][]declaration{}
		files, _ := os.ReadDir(dir)
		for _, file := range files {
			into := blocks
			if isOverride(file.Name()) {
				into = overrides
			}
			content, _, _ := parseFile(filepath.Join(dir, file.Name())).PartialContent(schema)
			for _, b := range content.Blocks {
				at := address{b.Labels[0], b.Labels[1]}
				into[at] = append(into[at], declarationOf(b.Body))
			}
		}
		for at, twins := range blocks { // a .tofu file may repeat a .tf file
			for _, d := range twins {
				all[at.typeName] = append(all[at.typeName], d.with(overrides[at]))
			}
		}
	}
	return all
}

// An address has the labels of a resource block.
type address struct{ typeName, label string }

// isOverride reports whether the blocks of a file change those of other files.
func isOverride(file string) bool {
	native := strings.TrimSuffix(file, ".json")
	name := strings.TrimSuffix(native, filepath.Ext(native))
	return name == "override" || strings.HasSuffix(name, "_override")
}

// with returns the declaration as the blocks of override files change it.
func (d declaration) with(overrides []declaration) declaration {
	for _, o := range overrides {
		if o.hasName {
			d.name = o.name
		}
		if len(o.ignored) > 0 {
			d.ignored = o.ignored
		}
		d.constants = slices.Concat(d.constants, o.constants)
	}
	return d
}

// moduleDirectories returns the root, and the directories that terraform init has recorded.
func moduleDirectories(root string) []string {
	resolve := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(root, path)
	}
	var manifest struct{ Modules []struct{ Dir string } }
	text, _ := os.ReadFile(filepath.Join(resolve(cmp.Or(os.Getenv("TF_DATA_DIR"), ".terraform")), "modules", "modules.json"))
	_ = json.Unmarshal(text, &manifest) // a configuration without modules has no manifest
	dirs := []string{resolve(".")}
	for _, m := range manifest.Modules {
		dirs = append(dirs, resolve(m.Dir))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// parseFile returns an empty body unless the file belongs to the configuration and may declare one of our resources.
func parseFile(path string) hcl.Body {
	native, isJSON := strings.CutSuffix(filepath.Base(path), ".json")
	if strings.HasPrefix(native, ".") || !slices.Contains([]string{".tf", ".tofu"}, filepath.Ext(native)) {
		return hcl.EmptyBody()
	}
	text, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(text, []byte("holdfast_")) {
		return hcl.EmptyBody()
	}
	if isJSON {
		file, _ := hcljson.Parse(text, path)
		return file.Body
	}
	file, _ := hclsyntax.ParseConfig(text, path, hcl.InitialPos)
	return file.Body
}

func declarationOf(body hcl.Body) (d declaration) {
	content, _, _ := body.PartialContent(&hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "name"}}, Blocks: []hcl.BlockHeaderSchema{{Type: "lifecycle"}}})
	if name := content.Attributes["name"]; name != nil {
		d.hasName = true
		v, problems := name.Expr.Value(&hcl.EvalContext{})
		if !problems.HasErrors() {
			d.name = text(v)
		}
	}
	for _, b := range content.Blocks {
		lifecycle, _, _ := b.Body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "ignore_changes"}}})
		if list := lifecycle.Attributes["ignore_changes"]; list != nil {
			d.ignored = entriesOf(list.Expr)
		}
	}
	if native, ok := body.(*hclsyntax.Body); ok {
		d.constants = constantsOf(native)
	}
	return d
}

func constantsOf(body *hclsyntax.Body) (all []cty.Value) {
	_ = hclsyntax.VisitAll(body, func(node hclsyntax.Node) hcl.Diagnostics { // it returns only our diagnostics
		var literal hcl.Expression
		switch node := node.(type) {
		case *hclsyntax.ObjectConsExpr:
			literal = node
		case *hclsyntax.TupleConsExpr:
			literal = node
		default:
			return nil
		}
		if v, problems := literal.Value(&hcl.EvalContext{}); !problems.HasErrors() {
			all = append(all, v)
		}
		return nil
	})
	return all
}

// entriesOf parses the value of ignore_changes. The keyword all has no entries.
func entriesOf(list hcl.Expression) (all []entry) {
	elements, _ := hcl.ExprList(list)
	for _, element := range elements {
		traversal, problems := hcl.RelTraversalForExpr(element)
		if quoted, ok := element.(*hclsyntax.TemplateExpr); ok { // deprecated, but Terraform accepts it
			v, _ := quoted.Value(nil) // if it is not a literal, its text is empty and does not parse
			traversal, problems = hclsyntax.ParseTraversalAbs([]byte(text(v)), element.Range().Filename, element.Range().Start)
		}
		if problems.HasErrors() {
			continue
		}
		e := entry{at: element.Range()}
		for _, step := range traversal {
			switch step := step.(type) {
			case hcl.TraverseRoot:
				e.path = e.path.GetAttr(step.Name)
			case hcl.TraverseAttr:
				e.path = e.path.GetAttr(step.Name)
			case hcl.TraverseIndex:
				e.path = e.path.Index(step.Key)
			}
		}
		all = append(all, e)
	}
	return all
}

// text returns the value of a known string, and otherwise "".
func text(v cty.Value) string {
	if v.IsNull() || !v.IsKnown() || v.Type() != cty.String {
		return ""
	}
	return v.AsString()
}
