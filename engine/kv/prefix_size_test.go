// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestTopLevelPrefixes(t *testing.T) {
	m := New()
	if got := maps.Collect(m.TopLevelPrefixes()); len(got) > 0 {
		t.Errorf("without keys: %v", got)
	}
	for _, key := range []string{"a", "a/", "a/1", "a/b/2", "a0", "b/1", "c"} {
		apply(t, m, Command{Op: OpPut, Key: key, Value: []byte("v")})
	}
	want := map[string]int64{"a/": 67 + 68 + 70, "b/": 68}
	if diff := cmp.Diff(want, maps.Collect(throughSnapshot(t, m).TopLevelPrefixes())); diff != "" {
		t.Error(diff)
	}

	// Among many small prefixes, the work is bounded and every large one is found.
	var many []Command
	for i := range 4 * btree.TopLevelSteps {
		many = append(many, Command{Op: OpPut, Key: fmt.Sprintf("n%04d/k", i)})
	}
	apply(t, m, many...)
	large := []string{"n2000x/", "n3001x/", "z/"}
	for _, prefix := range large {
		apply(t, m, Command{Op: OpPut, Key: prefix + "k", Value: make([]byte, m.Bytes()/500)})
	}
	got := maps.Collect(m.TopLevelPrefixes())
	if len(got) > 2*btree.TopLevelSteps+1 {
		t.Errorf("%d prefixes were visited", len(got))
	}
	for _, prefix := range large {
		if got[prefix] != m.PrefixBytes(prefix) {
			t.Errorf("%s has %d bytes, want %d", prefix, got[prefix], m.PrefixBytes(prefix))
		}
	}
}

func TestPrefixQuotaSetting(t *testing.T) {
	const name = settings.PrefixQuota + "team/"
	if _, err := (Settings{}).change(map[string]*string{name: new("1MiB")}, 1, formatlevel.V9); !errors.Is(err, ErrUnknownSetting) || strings.Contains(err.Error(), "<prefix>") {
		t.Errorf("level 9 must respond like a server without these settings: %v", err)
	}
	for _, tc := range []struct {
		prefix, value string
		valid         bool
	}{
		{"team/", "1.5GiB", true}, {"équipe a", "4096", true},
		{"team/", "0", false}, {"team/", "-1", false}, {"team/", "much", false},
		{"", "1MiB", false}, {"/team", "1MiB", false}, {"a\nb", "1MiB", false}, {"\xff", "1MiB", false}, {strings.Repeat("x", 129), "1MiB", false},
	} {
		if _, err := (Settings{}).change(map[string]*string{settings.PrefixQuota + tc.prefix: &tc.value}, 1, formatlevel.V10); (err == nil) != tc.valid {
			t.Errorf("%+v: %v", tc, err)
		}
	}
	most := map[string]*string{}
	family, _ := settings.FamilyOf(name)
	for i := range family.Max {
		most[fmt.Sprint(name, i)] = new("1MiB")
	}
	s, err := Settings{}.change(most, 1, formatlevel.V10)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.change(map[string]*string{name: new("1MiB")}, 2, formatlevel.V10); err == nil {
		t.Error("one quota too many was accepted")
	}
	if _, err := s.change(map[string]*string{name: new("1MiB"), name + "0": nil}, 2, formatlevel.V10); err != nil {
		t.Errorf("replacing a quota: %v", err)
	}
}
