// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"strings"
	"testing"
)

func TestWarnings(t *testing.T) {
	for text, want := range map[string]string{
		`key "secret/*" { policy = "deny" }`:                `write key_prefix "secret/" instead`,
		`service_prefix "*" { policy = "read" }`:            `write service_prefix "" instead`,
		`key "*/password" { policy = "deny" }`:              "one rule for each",
		`{"node": {"db\u002a": {"policy": "deny"}}}`:        `write node_prefix "db" instead`,
		`/* a comment */ key_prefix "" { policy = "read" }`: "",
		`key "*" { policy = "invalid" }`:                    "",
	} {
		if got := strings.Join(Warnings(text), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
