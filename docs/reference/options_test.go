// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reference

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/optiondoc"
)

// A reader is the program that reads an option.
type reader int

const (
	ofEngine reader = iota
	ofAgent
)

// An engineOption is a field of options.Options that has a value, and not further fields.
type engineOption struct {
	path   string
	reader reader
	tag    reflect.StructTag
}

// optionsOn is the part of a page with a row for each option of one reader, unless the page has a handwritten row for it.
func optionsOn(page, name string, of reader) generatedPart {
	return generatedPart{page, name, func(t *testing.T) string {
		t.Helper()
		before, rest, _ := strings.Cut(read(t, page), "<!-- generated: "+name+" -->")
		_, after, _ := strings.Cut(rest, "<!-- end: "+name+" -->")
		handwritten := rowKeys(before + after)

		var b strings.Builder
		b.WriteString("| option | meaning |\n|---|---|\n")
		for _, o := range optionsIn(reflect.TypeFor[options.Options](), "", ofEngine) {
			if o.reader == of && !slices.Contains(handwritten, o.path) {
				fmt.Fprintf(&b, "| `%s` | %s |\n", o.path, optiondoc.Describe(o.tag))
			}
		}
		return b.String()
	}}
}

// optionsIn returns the options of a block, whose fields inherit its reader.
func optionsIn(block reflect.Type, prefix string, inherited reader) (all []engineOption) {
	for field := range block.Fields() {
		o := engineOption{path: prefix + field.Tag.Get("tfsdk"), reader: inherited, tag: field.Tag}
		if field.Tag.Get("on") == "agent" {
			o.reader = ofAgent
		}
		value := field.Type
		if value.Kind() == reflect.Slice {
			value = value.Elem()
		}
		if value.Kind() == reflect.Struct {
			all = append(all, optionsIn(value, o.path+".", o.reader)...)
		} else {
			all = append(all, o)
		}
	}
	return all
}

var (
	firstCell = regexp.MustCompile(`(?m)^\|[^|\n]+`)
	codeSpan  = regexp.MustCompile("`([^`]+)`")
)

// rowKeys returns the names in the first column of a page's tables.
func rowKeys(page string) (keys []string) {
	for _, cell := range firstCell.FindAllString(page, -1) {
		for _, span := range codeSpan.FindAllStringSubmatch(cell, -1) {
			keys = append(keys, span[1])
		}
	}
	return keys
}
