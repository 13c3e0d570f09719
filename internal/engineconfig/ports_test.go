// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/ports"
)

func TestEveryPortIsListed(t *testing.T) {
	configured, listed := map[string]bool{}, map[string]bool{}
	var walk func(prefix string, of reflect.Type)
	walk = func(prefix string, of reflect.Type) {
		if of.Kind() == reflect.Pointer {
			of = of.Elem()
		}
		if of.Kind() != reflect.Struct {
			return
		}
		for field := range of.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if prefix == "ports." || strings.HasSuffix(name, "_port") {
				configured[prefix+name] = true
			} else if name != "" && name != "-" {
				walk(prefix+name+".", field.Type)
			}
		}
	}
	walk("", reflect.TypeFor[File]())
	for _, l := range ports.Listeners() {
		listed[l.Key] = true
	}
	if !maps.Equal(configured, listed) {
		t.Errorf("the configuration has the ports %v, but package ports lists %v", configured, listed)
	}
}
