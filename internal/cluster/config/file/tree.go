// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package file

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile/hcltext"
)

// parse returns the tree of a file, and records the line of each attribute.
func (f *filler) parse(text []byte) (tree textfile.Value, _ *problem.Error) {
	text, err := textfile.Text(text)
	if err == nil && len(bytes.TrimSpace(text)) == 0 {
		return tree, &problem.Error{What: "The file cannot be read", Why: "it is empty", Next: "Define a cluster in it: name, nodes, and local or ssh."}
	}
	if err == nil {
		tree, err = hcltext.Parse(text)
	}
	if err == nil {
		err = f.prepare("", &tree, !textfile.IsJSON(text), 0)
	}
	if err == nil {
		err = tree.CheckUniqueKeys()
	}
	if err == nil {
		return tree, nil
	}
	why := err.Error()
	if e, ok := errors.AsType[*textfile.Error](err); ok {
		if why = fmt.Sprintf("line %d: %s", e.Line, e.What); e.Field != "" {
			why = fmt.Sprintf("line %d: %s is %s", e.Line, e.Field, e.What)
		}
	}
	return tree, &problem.Error{What: "The file cannot be read", Why: why, Next: "Correct the file."}
}

// prepare records the lines of v and everything in it. In HCL it also rejects Terraform's labeled blocks and
// templates, and unescapes strings.
func (f *filler) prepare(at string, v *textfile.Value, hcl bool, depth int) error {
	if depth > textfile.MaxDepth {
		return &textfile.Error{Line: v.Line, What: "values are nested too deeply"}
	}
	if v.Is != nil {
		f.lines[at] = v.Line
	}
	switch is := v.Is.(type) {
	case textfile.Object:
		for i, m := range is {
			if m.Labeled {
				next := fmt.Sprintf("write %s = { … }", m.Key)
				if m.Key == "resource" {
					next = "write the block's contents without the enclosing block"
				}
				return &textfile.Error{Line: m.Line, Field: m.Key, What: "a block with a label: " + next}
			}
			is[i].Value.Line = m.Line
			if err := f.prepare(textfile.Join(at, m.Key), &is[i].Value, hcl, depth+1); err != nil {
				return err
			}
		}
	case textfile.List:
		for i := range is {
			if err := f.prepare(textfile.Join(at, strconv.Itoa(i)), &is[i], hcl, depth+1); err != nil {
				return err
			}
		}
	case string:
		if !hcl {
			break
		}
		var ok bool
		if v.Is, ok = unescapeTemplates(is); !ok {
			return &textfile.Error{Line: v.Line, What: "${…} and %{…} are Terraform syntax: write the value itself, or $${ and %%{ for the literal characters"}
		}
	}
	return nil
}

// unescapeTemplates unescapes $${ and %%{ in an HCL string, as Terraform does. ok is false if the string contains an unescaped
// template.
func unescapeTemplates(text string) (_ string, ok bool) {
	for _, mark := range []string{"${", "%{"} {
		escaped := mark[:1] + mark
		if strings.Contains(strings.ReplaceAll(text, escaped, ""), mark) {
			return text, false
		}
		text = strings.ReplaceAll(text, escaped, mark)
	}
	return text, true
}
