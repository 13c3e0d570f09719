// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "strings"

// Effect is what a log entry may do when it is applied.
type Effect struct {
	ChangesSettings bool
	ChangesACLs     bool // tokens, policies, roles or ACL settings
	EnablesACLs     bool
}

// EffectOf inspects a log entry. One that does not decode is never applied, and has no effect.
func EffectOf(entry []byte) Effect {
	b, err := batchBody(entry)
	if err != nil {
		return Effect{}
	}
	var e Effect
	var f frame
	for len(b) > 0 {
		if b, err = f.decode(b); err != nil {
			return Effect{}
		}
		e.ChangesACLs = e.ChangesACLs || f.op == OpObjects || f.op == OpSwitch
		for name, value := range f.settings {
			e.ChangesSettings = true
			e.ChangesACLs = e.ChangesACLs || strings.HasPrefix(name, SettingsOfACL)
			e.EnablesACLs = e.EnablesACLs || name == SettingACL && value != nil && *value == "true"
		}
	}
	return e
}
