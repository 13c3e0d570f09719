// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrestore

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// oneWord matches a command whose only variable part is printable, and stays within its quotes.
var oneWord = regexp.MustCompile(`\A(?:holdfast acl policy restore '([ -&(-~]*)'|printf %s '([ -&(-~]*)' \| holdfast acl policy restore -)\z`)

func FuzzCommand(f *testing.F) {
	for _, text := range []string{"", `'; touch x; '`, "$(id) `id` !! \\", "a\n\x1b[2J\x7f\u202e\U0001f511", `,"CreateIndex":0,"ModifyIndex":0}`, strings.Repeat("#", maxArgument)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		command := Command(api.ACLPolicy{ID: "id", Rules: text, ModifyIndex: 7})
		match := oneWord.FindStringSubmatch(command)
		if match == nil || len(match[1]) > maxArgument {
			t.Fatalf("the command is %.200q", command)
		}
		var got api.ACLPolicy
		err := json.Unmarshal([]byte(match[1]+match[2]), &got)
		if err != nil || got.ID != "id" || utf8.ValidString(text) && got.Rules != text {
			t.Errorf("%.200s has the rules %.200q: %v", command, got.Rules, err)
		}
	})
}
