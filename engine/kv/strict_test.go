// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"slices"
	"strconv"
	"testing"
)

func TestStrictDefaults(t *testing.T) {
	for _, tc := range []struct {
		name          string
		levels        []uint64
		set           map[string]*string
		want, lenient bool
	}{
		{name: "new cluster", levels: []uint64{Level9}, want: true},
		{name: "new cluster that opts out", levels: []uint64{Level9}, set: map[string]*string{SettingExactRules: new("false")}},
		{name: "upgraded before it had a catalog", levels: []uint64{3, Level9}, want: true},
		{name: "level not raised yet", levels: []uint64{Level7}, lenient: true},
		{name: "upgraded", levels: []uint64{Level7, Level9}, lenient: true},
		{name: "upgraded and opted in", levels: []uint64{Level7, Level9}, set: map[string]*string{SettingExactRules: new("true")}, want: true},
		{name: "upgraded and opted out", levels: []uint64{Level7, Level9}, set: map[string]*string{SettingExactRules: new("false")}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := machineOf(t)
			for _, level := range tc.levels {
				apply(t, m, Command{Op: OpLevel, Index: level})
			}
			if rows := m.Settings().Lenient(); slices.ContainsFunc(rows, func(s Setting) bool { return s.Name == SettingExactRules }) {
				t.Errorf("%s is reported although ACLs are disabled", SettingExactRules)
			}
			apply(t, m, Command{Op: OpSettings, Settings: map[string]*string{SettingACL: new("true")}})
			if tc.set != nil {
				apply(t, m, Command{Op: OpSettings, Settings: tc.set})
			}
			for name, s := range map[string]Settings{"applied": m.Settings(), "restored": throughSnapshot(t, m).Settings()} {
				if got := s.Enabled(SettingExactRules); got != tc.want {
					t.Errorf("%s: Enabled is %t, want %t", name, got, tc.want)
				}
				if got := s.Effective(DefaultSettings(false))[SettingExactRules]; got != strconv.FormatBool(tc.want) {
					t.Errorf("%s: the effective value is %s, want %t", name, got, tc.want)
				}
				if got := slices.ContainsFunc(s.Lenient(), func(s Setting) bool { return s.Name == SettingExactRules }); got != tc.lenient {
					t.Errorf("%s: reported as lenient: %t, want %t", name, got, tc.lenient)
				}
			}
		})
	}
}
