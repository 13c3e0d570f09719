// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// A misspelled key would disable its rule silently.
func TestRuleKeysNameAttributes(t *testing.T) {
	exists := map[string]bool{}
	var visit func(key string, of reflect.Type)
	visit = func(key string, of reflect.Type) {
		exists[key] = true
		switch of.Kind() {
		case reflect.Pointer:
			visit(key, of.Elem())
		case reflect.Slice, reflect.Map:
			visit(key+"[]", of.Elem())
		case reflect.Struct:
			_, fields := textfile.Fields(of, "tfsdk")
			for name, f := range fields {
				visit(of.Name()+"."+name, f.Type)
			}
		default:
		}
	}
	visit("", reflect.TypeFor[Document]())
	for _, key := range slices.Concat(slices.Collect(maps.Keys(rules)), slices.Collect(maps.Keys(optionalRules)), slices.Collect(maps.Keys(platformsOf))) {
		if !exists[key] {
			t.Errorf("%s is not an attribute", key)
		}
	}
}
