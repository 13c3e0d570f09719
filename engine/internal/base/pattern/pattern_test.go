// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pattern

import (
	"strings"
	"testing"
)

func TestCompile(t *testing.T) {
	for text, want := range map[string]string{
		`^web-\d{1,3}\.[a-z]+$`:         "",
		`\pL{1,63}`:                     "",
		`(?i)[а-я]+`:                    "",
		strings.Repeat(`[а-я]`, 10):     "",
		`(`:                             "missing closing",
		strings.Repeat("a", maxBytes+1): "the limit is 4096",
		"(" + strings.Repeat("a", 240) + "){1000}":          "more than 10000 steps",
		"(?i)" + strings.Repeat(`[B-\x{1e942}]`, 300):       "the limit is 4",
		"(?si:" + strings.Repeat("[B-\U0001e942]", 5) + ")": "the limit is 4",
	} {
		if _, err := Compile(text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %q", text, err, want)
		}
	}
}
