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
	for _, key := range slices.Concat(slices.Collect(maps.Keys(rules())), slices.Collect(maps.Keys(optionalRules())), slices.Collect(maps.Keys(platformsOf))) {
		if !exists[key] {
			t.Errorf("%s is not an attribute", key)
		}
	}
}

func TestBinaryVersion(t *testing.T) {
	const (
		inexact = "this is not an exact version"
		tooOld  = "this is older than 0.6.0, the oldest release that this version can manage"
	)
	for value, want := range map[string]string{
		"0.6.0": "", "0.7.0-dev": "", "0.10.2": "", "1.0.0-rc.1": "",
		"0.5.0": tooOld, "0.1.0-dev": tooOld,
		"0.5": inexact, "v0.5.0": inexact, "~> 0.5.0": inexact, "latest": inexact,
	} {
		got := ""
		if refused := binaryVersion(value); refused != nil {
			got = refused.Why
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
}

func TestPublicKeysWithDSA(t *testing.T) {
	const usable = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
	for line, want := range map[string]bool{
		"ssh-dss AAAAB3NzaC1kc3MAAACBAA== old": true,
		"ssh-dss":                              false,
		"ssh-dss no-key":                       false,
	} {
		if err := publicKeys(usable + line); (err == nil) != want {
			t.Errorf("%q: %v", line, err)
		}
	}
}
