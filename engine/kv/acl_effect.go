// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "strings"

// ACLEffect reports whether a log entry may change tokens, policies, roles or ACL settings, and whether it may enable
// ACLs. An entry that does not decode is never applied, and has no effect.
func ACLEffect(entry []byte) (changes, enables bool) {
	b, err := batchBody(entry)
	var f frame
	for err == nil && len(b) > 0 {
		b, err = f.decode(b)
		changes = changes || f.op == OpObjects || f.op == OpSwitch
		for name, value := range f.settings {
			changes = changes || strings.HasPrefix(name, SettingsOfACL)
			enables = enables || name == SettingACL && value != nil && *value == "true"
		}
	}
	return changes && err == nil, enables && err == nil
}
