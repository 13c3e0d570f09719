// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package file

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// filler collects the problems of one file.
type filler struct {
	problems []problem.Error
	lines    map[string]int // line number of each attribute that the file sets
}

func (f *filler) refuse(at string, line int, what, why, next string) {
	f.lines[at] = line
	f.problems = append(f.problems, problem.Error{Field: at, What: what, Why: at + " is " + why, Next: next})
}

// fill decodes tree over the defaults in d. As in Terraform, null means omitted.
func (f *filler) fill(tree textfile.Value, d *document) {
	mismatches := textfile.Decoder{Tag: "tfsdk", Scalar: convert, Object: f.complete}.Fill(tree, d)
	missing := f.problems // listed last, because a misspelled name often causes them
	f.problems = nil
	for _, m := range mismatches {
		if m.Want != nil {
			want := kinds[m.Want.Kind()]
			f.refuse(m.Field, m.Value.Line, "Incorrect value type", m.Value.Noun()+", but must be "+want, "Write "+want+".")
			continue
		}
		known := slices.Sorted(slices.Values(m.Known))
		next := "Valid attributes are " + strings.Join(known, ", ") + "."
		if near := nearest.Of(m.Key, known); near != "" {
			next = "Did you mean " + near + "?"
		}
		f.refuse(m.Field, m.Value.Line, "Unknown attribute", "not supported", next)
	}
	f.problems = append(f.problems, missing...)
}

var kinds = map[reflect.Kind]string{
	reflect.Struct: "an object: { … }", reflect.Map: "an object: { … }", reflect.Slice: "a list: [ … ]",
	reflect.Bool: "true or false", reflect.Int: "a whole number", reflect.Int64: "a whole number", reflect.String: "a string",
}

// convert sets a scalar. As in Terraform, strings convert to and from numbers and booleans.
func convert(v textfile.Value, to reflect.Value) bool {
	switch v.Is.(type) {
	case string, bool, json.Number:
	default:
		return false
	}
	switch text := fmt.Sprint(v.Is); to.Kind() {
	case reflect.Bool:
		to.SetBool(text == "true")
		return text == "true" || text == "false"
	case reflect.Int, reflect.Int64:
		n, err := strconv.ParseInt(text, 10, 64)
		if err == nil {
			to.SetInt(n)
		}
		return err == nil
	case reflect.String:
		to.SetString(text)
		return true
	}
	panic(fmt.Sprintf("a file cannot contain values of type %s", to.Type())) // a test fills all attributes
}

// complete reports the required attributes that o lacks, and nulls in a map of strings.
func (f *filler) complete(at string, o textfile.Object, t reflect.Type) {
	for _, name := range required[strings.TrimPrefix(t.String(), "config.")] {
		if !slices.ContainsFunc(o, func(m textfile.Member) bool { return m.Key == name && m.Value.Is != nil }) {
			f.refuse(textfile.Join(at, name), f.lines[at], "Missing required argument", "not set", "Set it.")
		}
	}
	for _, m := range o {
		if m.Value.Is == nil && t.Kind() == reflect.Map && t.Elem().Kind() == reflect.String {
			f.refuse(textfile.Join(at, m.Key), m.Line, "No value is specified", "null", "Omit it.")
		}
	}
}

// required lists the required attributes of each type of object.
var required = map[string][]string{
	"file.document": {"name", "nodes"}, "Local": {"directory"}, "GCE": {"project"}, "Wipe": {"type", "uuid"},
	"steps.OnNode": {"name"}, "steps.File": {"path"},
}
