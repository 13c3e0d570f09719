// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// TestSettingsAreTheEngines compares the provider's table with the engine's own.
func TestSettingsAreTheEngines(t *testing.T) {
	var engine, own []string
	for _, s := range kv.KnownSettings() {
		if s.Kind != kv.KindDuration && s.Kind != kv.KindChoice && (s.Kind != kv.KindAutoDuration || s.Default(true) != auto) {
			t.Errorf("%s is a %s, which the provider does not check", s.Name, s.Kind)
		}
		engine = append(engine, s.Name, s.Default(false), s.Default(true), s.Min.String(), s.Max.String(), strings.Join(s.Choices, " "))
	}
	for _, s := range Settings {
		own = append(own, s.Name, s.Default, s.WithFailover, s.Min.String(), s.Max.String(), strings.Join(s.Choices, " "))
	}
	if diff := cmp.Diff(engine, own); diff != "" {
		t.Error(diff)
	}
}

// FuzzCheckSetting checks that the provider accepts exactly the settings that the engine accepts.
func FuzzCheckSetting(f *testing.F) {
	f.Add(SettingMaxSync, "20s")
	f.Add(SettingMaxSync, "99ms")
	f.Add(SettingThreshold, "1m0.000000001s")
	f.Add(SettingThreshold, "-1s")
	f.Add(SettingHedge, "auto")
	f.Add(SettingHedge, "0s")
	f.Add(SettingThreshold, "auto")
	f.Add("storage", "1s")
	f.Add(SettingACL, "true")
	f.Add(SettingACLPolicy, "1s")
	f.Fuzz(func(t *testing.T, name, value string) {
		_, err := kv.ParseSetting(name, value)
		if p := CheckSetting(name, value); (p == nil) != (err == nil) {
			t.Errorf("%s = %q: the provider returns %v, the engine %v", name, value, p, err)
		}
	})
}

// Omitting an ACL setting never resets it.
func TestACLSettings(t *testing.T) {
	have := map[string]string{SettingACL: "true", SettingACLPolicy: "deny", SettingMaxSync: "30s"}
	if diff := cmp.Diff(map[string]string{SettingACL: "true", SettingMaxSync: "30s"}, Observed(have, map[string]string{SettingACL: "false"})); diff != "" {
		t.Error(diff)
	}
	if Observed(nil, have) != nil {
		t.Error("unobserved settings: got a map, want nil")
	}
	if p := CheckACLSettingsKept(have, map[string]string{SettingACL: "false"}); p == nil || !strings.Contains(p.Error(), SettingACLPolicy) {
		t.Errorf("with an ACL setting omitted: got %v, want an error that names it", p)
	}
	if p := CheckACLSettingsKept(have, map[string]string{SettingACL: "false", SettingACLPolicy: "deny"}); p != nil {
		t.Errorf("with no ACL setting omitted: got %v, want nil", p)
	}
}
