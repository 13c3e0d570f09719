// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"fmt"
	"strings"
	"testing"
)

func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format+"\n", i)
	}
	return b.String()
}

var limitCases = []struct{ name, text, want string }{
	{"many rules", numbered(`key "%d" { policy = "read" }`, 4000), ""},
	{"many names in a block", "key {\n" + numbered(`"%d" { policy = "read" }`, 1000) + "}", ""},
	{"braces in strings and comments", `operator = "read" key "` + strings.Repeat("{", 100) + `" { policy = "read" } # ` + strings.Repeat("[", 100), ""},
	{"blocks", strings.Repeat("a {", 30_000) + strings.Repeat("}", 30_000), "more than 16 levels"},
	{"lists", "a = " + strings.Repeat("[", 60_000), "more than 16 levels"},
	{"labels", strings.Repeat("a /**/ ", 10_000) + "{}", "more than 16 levels"},
	{"types of block", numbered("a%d b {}", 10_000), "more than 64 types"},
	{"JSON", strings.Repeat(`{"a":`, 5000) + "1" + strings.Repeat("}", 5000), "nested too deeply"},
	{"length", strings.Repeat(" ", MaxRules+1), "the limit is 131072"},
}

func TestValidate(t *testing.T) {
	for _, tc := range limitCases {
		if err := Validate(tc.text); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %.200v, want %q", tc.name, err, tc.want)
		}
	}
}

func BenchmarkValidate(b *testing.B) {
	for _, tc := range limitCases {
		b.Run(tc.name, func(b *testing.B) {
			for b.Loop() {
				_ = Validate(tc.text)
			}
		})
	}
}

func TestStoredRulesPastTheLimitsLoad(t *testing.T) {
	text := `service "web" { policy = "read" intentions ` + strings.Repeat("{ a ", 20) + "{" + strings.Repeat("}", 22)
	if rules, err := Parse(text); err != nil || len(rules) != 1 {
		t.Errorf("Parse: %v, %v", rules, err)
	}
	if Validate(text) == nil {
		t.Error("Validate accepts the rules")
	}
}
