// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lifecycle

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

type block struct {
	Old int `tfsdk:"old" since:"3"`
	New int `tfsdk:"new" since:"7"`
}

type options struct {
	Never  int            `tfsdk:"never" since:"3"`
	Always map[string]int `tfsdk:"always" since:"4" reload:"4"`
	Later  block          `tfsdk:"later" since:"3" reload:"6"`
	List   []block        `tfsdk:"list" since:"3"`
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

func TestRestartsOn(t *testing.T) {
	const revisions = build.Revision(9)
	for key, firstWithout := range map[string]build.Revision{"never": revisions, "always": 0, "later.old": 6, "later.new": 0} {
		option, _ := Of[options]().Find(key)
		for agent := range revisions {
			if got := option.RestartsOn(agent); got != (agent < firstWithout) {
				t.Errorf("%s on revision %d: got %t", key, agent, got)
			}
		}
	}
}

func TestOnlyHashed(t *testing.T) {
	all := options{Never: 1, Always: map[string]int{"a": 1}, Later: block{1, 1}, List: []block{{1, 1}}}
	want := options{Never: 1, Later: block{Old: 1}, List: []block{{1, 1}}}
	if diff := cmp.Diff(want, Of[options]().OnlyHashed(all)); diff != "" {
		t.Error(diff)
	}
}
