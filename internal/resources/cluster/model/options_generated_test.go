// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"flag"
	"fmt"
	"go/format"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

var update = flag.Bool("update", false, "write options_generated.go")

const generatedHead = `// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Code generated from options.Options by make generate. DO NOT EDIT.

package model

import "github.com/hashicorp/terraform-plugin-framework/types"

// optionValues holds the attributes of options.Options, which may be unknown. The framework requires a field for each.
type optionValues struct {
`

// TestGeneratedOptionValues checks that optionValues has a field of the right type for each option.
func TestGeneratedOptionValues(t *testing.T) {
	const file = "options_generated.go"
	text := generatedHead
	for f := range reflect.TypeFor[options.Options]().Fields() {
		if f.Tag.Get("on") == "pools" {
			continue
		}
		key := f.Tag.Get("tfsdk")
		value := reflect.TypeOf(optionsType().AttrTypes[key].ValueType(t.Context())).Name() // such as StringValue
		text += fmt.Sprintf("%s types.%s `tfsdk:%q`\n", f.Name, strings.TrimSuffix(value, "Value"), key)
	}
	want, err := format.Source([]byte(text + "}\n"))
	if err == nil && *update {
		err = os.WriteFile(file, want, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(got), string(want)); diff != "" {
		t.Errorf("%s is out of date: run make generate (-file +code)\n%s", file, diff)
	}
}
