// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestParse checks how a command line is split into global options, the command name and its arguments.
func TestParse(t *testing.T) {
	all := Set{"kv": {}, "kv get": {}, "kv put": {}, "agent": {}, "agent install": {}, "operator": {}, "operator raft": {}, "operator raft list-peers": {}}
	for _, tc := range []struct {
		line string // words separated by "|"
		want call
	}{
		{"", call{}},
		{"kv|get|a", call{name: "kv get", args: []string{"a"}}},
		{"kv|getx", call{name: "kv", args: []string{"getx"}}},
		{"kv get", call{name: `"kv get"`}}, // one word that contains a space
		{"operator|raft list-peers", call{name: "operator", args: []string{"raft list-peers"}}},
		{"operator|raft|list-peers|-json", call{name: "operator raft list-peers", args: []string{"-json"}}},
		{"agent|-dir|install", call{name: "agent", args: []string{"-dir", "install"}}},
		{"nonsense|more", call{name: "nonsense", args: []string{"more"}}},
		{"-version|kv", call{name: "kv", version: true}},
		{"kv|-v", call{name: "kv", args: []string{"-v"}}},
		{"kv|put|k|-h", call{name: "kv put", args: []string{"k", "-h"}, help: true}},
		{"kv|put|--|k|-h", call{name: "kv put", args: []string{"--", "k", "-h"}}},
		{"-x|kv|get", call{name: "kv get", flagsBeforeName: true}},
		{"--|kv", call{}},
	} {
		var args []string
		if tc.line != "" {
			args = strings.Split(tc.line, "|")
		}
		got := parse(args, all)
		if len(got.args) == 0 {
			got.args = nil
		}
		if d := cmp.Diff(tc.want, got, cmp.AllowUnexported(call{})); d != "" {
			t.Errorf("%q (-want +got):\n%s", tc.line, d)
		}
	}
}
