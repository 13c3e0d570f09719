// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"regexp"
	"strings"
	"testing"
)

// FuzzHideSecrets compares HideSecrets with a regular expression. The secrets are the UUIDs that start with the letter a.
func FuzzHideSecrets(f *testing.F) {
	const secret, other = "abcdef01-2345-6789-abcd-ef0123456789", "0bcdef01-2345-6789-abcd-ef01aaaaaaaa"
	for _, seed := range []string{
		"", secret, secret[1:], secret[:35], other, strings.ToUpper(secret), "é" + secret + secret + " " + other + "/" + secret + ".",
		"ff" + secret + "ff", other + secret[8:], strings.Replace(secret, "5", "g", 1), strings.Repeat("-", 80), "{" + secret + "}",
	} {
		f.Add(seed)
	}
	pattern := regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)
	accessorOf := func(id string) string {
		if id[0] == 'a' {
			return "accessor"
		}
		return ""
	}
	f.Fuzz(func(t *testing.T, text string) {
		want := pattern.ReplaceAllStringFunc(text, func(id string) string {
			if accessorOf(strings.ToLower(id)) != "" {
				return HiddenSecret
			}
			return id
		})
		if got := HideSecrets(text, accessorOf); got != want {
			t.Errorf("%q\n got %q\nwant %q", text, got, want)
		}
	})
}
