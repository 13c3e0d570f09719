// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import "testing"

// The login user is found even if operators have added their own keys before or after the original one.
func TestUser(t *testing.T) {
	var c Config
	c.User = "ops"
	for name, tc := range map[string]struct{ keys, want string }{
		"none":                        {"", "ops"},
		"its own":                     {"ops:ssh-ed25519 A", "ops"},
		"a colleague's before":        {"alice:ssh-ed25519 B alice\nops:ssh-ed25519 A\n", "ops"},
		"a colleague's after":         {"ops:ssh-ed25519 A\r\nalice:ssh-ed25519 B alice", "ops"},
		"created for another user":    {"admin:ssh-ed25519 A\nalice:ssh-ed25519 B", "admin"},
		"after a line without a user": {"\nssh-ed25519 B\nops:ssh-ed25519 A", "ops"},
	} {
		if got := c.LoginUser(Instance{Metadata: map[string]string{MetaKeys: tc.keys}}); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
