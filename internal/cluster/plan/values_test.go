// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

const marker = "s3cret"

// plant sets every string in a value to marker, and gives every list and map one element.
func plant(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(marker)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		plant(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		plant(v.Index(0))
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		plant(element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf(marker), element)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				plant(value)
			}
		}
	default:
	}
}

// A new string attribute belongs in the file if it is a name, an address, a path, a quantity or a choice, and otherwise in package freeform.
func TestEveryTextIsClassified(t *testing.T) {
	var planted agentapi.Spec
	plant(reflect.ValueOf(&planted).Elem())
	want, err := os.ReadFile("testdata/shown-attributes.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, changes := range [][]agentapi.Change{agentapi.Diff(nil, &planted), agentapi.Diff(&planted, nil)} {
		var got []string
		for _, line := range Changes(changes) {
			if attribute, values, _ := strings.Cut(line, ": "); strings.Contains(values, marker) {
				got = append(got, strings.ReplaceAll(attribute, marker, "*"))
			}
		}
		if diff := cmp.Diff(strings.Fields(string(want)), got); diff != "" {
			t.Errorf("attributes whose values a plan shows (-want +got):\n%s", diff)
		}
	}
}
