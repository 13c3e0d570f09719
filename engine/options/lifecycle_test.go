// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lifecycle"
)

func TestLifecycleTags(t *testing.T) {
	eachOption("", reflect.ValueOf(Options{}), func(key string, tag reflect.StructTag, _ reflect.Value) {
		for _, name := range []string{"reload", "hashed"} {
			if text, tagged := tag.Lookup(name); tagged && text != "true" {
				t.Errorf(`%s has the tag %s:%q, want "true"`, key, name, text)
			}
		}
	})
}

// Exactly the options that the previous release lacks have the tag since.
func TestNewOptionsNameTheirRelease(t *testing.T) {
	schema, err := os.ReadFile("../../test/released/6b83bfd4/schema.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range lifecycle.Of[Options]() {
		released := strings.Contains(string(schema), "\nresource holdfast_cluster."+o.Key+":") ||
			strings.Contains(string(schema), "\nresource holdfast_client_pool."+o.Key+":")
		switch {
		case released && o.Since != 0:
			t.Errorf("%v has %s, so remove its tag since", build.Previous, o.Key)
		case !released && o.Since != build.Current:
			t.Errorf(`%v lacks %s, so it needs the tag since:"%d"`, build.Previous, o.Key, int(build.Current))
		}
	}
}
