// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestConversionOfSettings(t *testing.T) {
	const acl, tokens, exact, history = settings.ACL, settings.EnforceAgentTokens, settings.ExactRules, settings.History
	type values = map[string]string
	for _, tc := range []struct {
		name       string
		founded    uint64
		set, added values
	}{
		{"a new cluster", formatlevel.Floor, values{acl: "true"}, nil},
		{"founded with a history", formatlevel.V14, nil, nil},
		{"founded without a history", formatlevel.V9, values{acl: "true"}, values{history: "false"}},
		{"older, without ACLs", formatlevel.V7, nil, values{history: "false", tokens: "true"}},
		{"older, with ACLs", formatlevel.V7, values{acl: "true"}, values{history: "false", tokens: "false"}},
		{"older, with explicit values", formatlevel.V7, values{acl: "true", history: "true", tokens: "true"}, nil},
		{"lenient rules", formatlevel.Floor, values{exact: "false"}, values{exact: "true"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := New()
			apply(t, m, Command{Op: OpLevel, Index: tc.founded}, Command{Op: OpLevel, Index: formatlevel.Floor})
			change := func(to map[string]*string) {
				if len(to) > 0 {
					apply(t, m, Command{Op: OpSettings, Settings: to}.With(m.Settings(), m.Level()))
				}
			}
			want := DefaultSettings(false)
			for name, value := range tc.set {
				change(map[string]*string{name: &value})
				want[name] = value
			}
			maps.Copy(want, tc.added)
			before := m.Settings()
			if before.Value(history) != want[history] || before.Enabled(tokens) && want[tokens] == "false" {
				t.Errorf("before the conversion, the history is %s and the tokens are %s", before.Value(history), before.Value(tokens))
			}

			change(before.Conversion())
			after := throughSnapshot(t, m).Settings()
			if d := cmp.Diff(want, after.Effective(DefaultSettings(false))); d != "" || len(before.Conversion()) != len(tc.added) {
				t.Errorf("%d settings were converted: %s", len(before.Conversion()), d)
			}

			if got := after.LeftTokensUnenforced(); got != (tc.added[tokens] == "false") {
				t.Errorf("LeftTokensUnenforced is %t", got)
			}

			change(map[string]*string{history: nil, tokens: nil})
			if s := m.Settings(); s.Enabled(history) != (tc.founded >= formatlevel.V14) || !s.Enabled(tokens) {
				t.Errorf("after a reset, the history is %s and the tokens are %s", s.Value(history), s.Value(tokens))
			}
		})
	}
}

// The state machine still accepts this command, as TestConversionOfSettings shows.
func TestClientsCannotSelectLenientRules(t *testing.T) {
	for value, want := range map[string]error{"true": nil, "false": ErrInvalid} {
		c := Command{Op: OpSettings, Settings: map[string]*string{settings.ExactRules: &value}}
		if err := c.Validate(); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", value, err, want)
		}
	}
}
