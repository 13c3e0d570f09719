// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lifecycle

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

type block struct {
	Old int `tfsdk:"old"`
	New int `tfsdk:"new" since:"8" reload:"true"`
}

type options struct {
	Never  int            `tfsdk:"never"`
	Always map[string]int `tfsdk:"always" reload:"true"`
	Later  block          `tfsdk:"later" reload:"true" hashed:"true"`
	Mixed  block          `tfsdk:"mixed"`
	List   []block        `tfsdk:"list" since:"8"`
}

func TestFind(t *testing.T) {
	for attribute, want := range map[string]string{
		"never":        "never",
		"never_mind":   "",
		"always.a.b":   "always",
		"later.new":    "later.new",
		"later.other":  "later",
		"list.new":     "list",
		"list.old.new": "list.new",
	} {
		got, found := Of[options]().Find(attribute)
		if got.Key != want || found != (want != "") {
			t.Errorf("%s: got %q, %t; want %q", attribute, got.Key, found, want)
		}
	}
}

func TestKeysInheritFromTheirBlock(t *testing.T) {
	for key, want := range map[string]struct {
		since      build.Release
		reloadable bool
	}{"never": {}, "always": {0, true}, "later.old": {0, true}, "mixed.old": {}, "mixed.new": {8, true}, "list.0.old": {8, false}} {
		if got, _ := Of[options]().Find(key); got.Since != want.since || got.Reloadable != want.reloadable {
			t.Errorf("%s: got %+v, want %+v", key, got, want)
		}
	}
}

func TestOnlyHashed(t *testing.T) {
	all := options{Never: 1, Always: map[string]int{"a": 1}, Later: block{1, 1}, Mixed: block{1, 1}, List: []block{{1, 1}}}
	want := options{Never: 1, Later: block{1, 1}, Mixed: block{Old: 1}, List: []block{{1, 1}}}
	if diff := cmp.Diff(want, Of[options]().OnlyHashed(all)); diff != "" {
		t.Error(diff)
	}
}
