// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

// An option that needs no special handling reaches the node only through Config.Options. engineconfig.TestPlainOptions covers the
// path from a spec to the configuration. This test fails if nodeConfig omits the assignment.
func TestOptionsReachTheNode(t *testing.T) {
	c := &engineconfig.Config{Spec: new(agentapi.Spec)}
	fill(reflect.ValueOf(&c.Options).Elem())
	if diff := cmp.Diff(c.Options, nodeConfig(c, "test", nil).Options); diff != "" {
		t.Errorf("-configured +passed to the node:\n%s", diff)
	}
}

// fill sets every field to a value other than its zero value.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
	case reflect.String:
		v.SetString("1")
	default:
		v.SetInt(1)
	}
}

func TestHelpListsOptions(t *testing.T) {
	var check func(reflect.Type)
	check = func(block reflect.Type) {
		for f := range block.Fields() {
			key, read := f.Tag.Get("tfsdk"), f.Tag.Get("on") != "agent"
			if listed := regexp.MustCompile(`\b` + key + `\b`).MatchString(engineHelp()); listed != read {
				t.Errorf("%s: listed = %t, but read by the engine = %t", key, listed, read)
			}
			if read && f.Type.Kind() == reflect.Struct {
				check(f.Type)
			}
		}
	}
	check(reflect.TypeFor[options.Options]())
}

func TestHelpListsReloadableOptions(t *testing.T) {
	for key, want := range map[string]bool{"node_meta": true, "limits.request_limits": true, "limits.memory": false, "observer_keys": false} {
		if listed := regexp.MustCompile(`\b` + key + `\b`).MatchString(reloadableHelp()); listed != want {
			t.Errorf("%s: listed = %t, want %t", key, listed, want)
		}
	}
}

// TestHelpListsFileKeys covers the keys that are not options, which the help lists by hand. It fails if autopilot is
// removed from the help.
func TestHelpListsFileKeys(t *testing.T) {
	for f := range reflect.TypeFor[engineconfig.File]().Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key != "-" && !regexp.MustCompile(`\b`+key+`\b`).MatchString(engineHelp()) {
			t.Errorf("the help of holdfast engine lacks the key %s", key)
		}
	}
}
