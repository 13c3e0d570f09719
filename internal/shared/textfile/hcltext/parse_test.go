// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hcltext

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// outline prints a tree without positions.
func outline(v textfile.Value) string {
	var parts []string
	switch is := v.Is.(type) {
	case textfile.Object:
		for _, m := range is {
			parts = append(parts, m.Key+":"+outline(m.Value))
		}
		return "{" + strings.Join(parts, " ") + "}"
	case textfile.List:
		for _, one := range is {
			parts = append(parts, outline(one))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return fmt.Sprintf("%T(%v)", v.Is, v.Is)
}

func TestParse(t *testing.T) {
	for want, texts := range map[string][]string{
		"{}": {"", "# comment\n", "{}"},
		"{a:[json.Number(1) string(x) bool(true)]}": {`a = [1, "x", true]`, `{"a": [1, "x", true]}`},
		"{a:{b:{c:json.Number(1.50)}}}":             {`a "b" { c = 1.50 }`, `a { b = { c = 1.50 } }`, `{"a": {"b": {"c": 1.50}}}`},
		"{a:{} a:{}}":                               {"a {} a {}", `{"a": {}, "a": {}}`},
		"{a:json.Number(99999999999999999999)}":     {"a = 99999999999999999999"},
		"{a:string(x\n)}":                           {"a = <<E\nx\nE\n", `"a" = "x\n"`},
	} {
		for _, text := range texts {
			if tree, err := Parse([]byte(text)); err != nil || outline(tree) != want {
				t.Errorf("%q\n got %s, %v\nwant %s", text, outline(tree), err, want)
			}
		}
	}
}

func TestPositions(t *testing.T) {
	tree, err := Parse([]byte("stores { path = 1 }\nstores {\n  path = 2\n}\nkey \"a\" {\n  list = [\n    3]\n}"))
	if err != nil {
		t.Fatal(err)
	}
	for field, want := range map[string]string{
		"stores": "1:1", "stores.0.path": "1:10", "stores.1.path": "3:3", "stores.1.none": "2:1", "key.a": "5:5", "key.a.list.0": "7:5",
	} {
		if v, _ := tree.Find(field); fmt.Sprintf("%d:%d", v.Line, v.Column) != want {
			t.Errorf("%s is at %d:%d, want %s", field, v.Line, v.Column, want)
		}
	}
}

func TestMap(t *testing.T) {
	for text, want := range map[string]string{
		"a { b = 0x10 } a { c = 1 }": "map[a:[map[b:16] map[c:1]]]",
		"a = [1] a = [2]":            "map[a:[1 2]]",
		`{"a": 1, "a": 1.50}`:        "map[a:1.50]",
		`a = "\400"`:                 "line 1, column 1: this is not valid HCL: check its quotes and escape sequences",
	} {
		m, err := Map([]byte(text))
		got := fmt.Sprint(m)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q\n got %s\nwant %s", text, got, want)
		}
	}
}

// FuzzParse checks that errors and values have positions, and that the tree has every key that Map returns.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{`a "b" { c = [1, {d = "e"}] }`, `{"a": [1, {"b": null}]}`, "a = <<-E\n x\n E\n", `"\400" = 1e999`, `a = "${"} "}"`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := textfile.Text(b)
		if err != nil {
			return
		}
		if err := CheckShape(text); err != nil {
			if e, ok := errors.AsType[*textfile.Error](err); !ok || e.Line < 1 {
				t.Fatalf("CheckShape: %T: %v", err, err)
			}
		}
		m, mapErr := Map(text)
		tree, err := Parse(text)
		if err != nil {
			if e, ok := errors.AsType[*textfile.Error](err); !ok || e.Line < 1 || e.Column < 1 || e.What == "" {
				t.Fatalf("%T: %v", err, err)
			}
			return
		}
		keys := map[string]bool{}
		for _, member := range tree.Is.(textfile.Object) {
			if keys[member.Key] = true; member.Line < 1 || member.Value.Line < member.Line {
				t.Errorf("%q is on line %d and its value on line %d", member.Key, member.Line, member.Value.Line)
			}
		}
		for key := range m {
			if mapErr == nil && !keys[key] {
				t.Errorf("the tree lacks %q", key)
			}
		}
	})
}

// TestWrong checks that errors use plain language instead of the parser's internal token names.
func TestWrong(t *testing.T) {
	for text, want := range map[string]string{
		"a = {{":            "line 1, column 6: expected a name or a quoted string, but found {",
		"a = 1\nb {":        "line 2, column 5: a } is missing before the end of the file",
		"a = b":             "line 1, column 5: b is not a valid value: strings need quotes, and variables and functions are not supported",
		"a = }":             "line 1, column 5: } is not expected here",
		"a = \"x\nb = 1":    "line 1, column 7: the quotes are not closed",
		"a = [1 2]":         "line 1, column 8: a comma or ] is missing before a number",
		"a = 1\n```":        "line 2, column 1: unexpected character",
		"a = <<E\nx\n":      "line 3, column 1: the heredoc is not terminated",
		"a b = 1":           "line 1, column 5: a { is missing before =",
		"a = \"C:\\data\"":  `line 1, column 9: invalid escape sequence: write \\ for a backslash`,
		"a \"b\" { c = 1 }": "",
		"\na = \"\\400\"":   "line 2, column 5: this is not valid HCL: check its quotes and escape sequences",
	} {
		_, err := Parse([]byte(text))
		if got := ""; err != nil {
			if got = err.Error(); got != want {
				t.Errorf("%q\n got %s\nwant %s", text, got, want)
			}
		} else if want != "" {
			t.Errorf("%q was accepted, want an error", text)
		}
	}
}
