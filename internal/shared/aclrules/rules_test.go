// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func format(rules []Rule) string {
	var all []string
	for _, r := range rules {
		name := ""
		if r.Resource.Named() {
			if name = fmt.Sprintf(" %q", r.Name); r.Prefix {
				name += "…"
			}
		}
		all = append(all, fmt.Sprintf("%v%s %v", r.Resource, name, r.Access))
	}
	return strings.Join(all, "; ")
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"":                  "",
		"# nothing\n":       "",
		`operator = "read"`: "operator read",
		`key "A" { policy = "Write" } acl = "READ"`:                                              `acl read; key "A" write`,
		"\ufeffkey \"a\" { policy = \"write\" }\r\nkey_prefix \"\" {\r\n policy = \"read\"\r\n}": `key "a" write; key ""… read`,
		`key "a/b" { policy = "list" } key "A/b" { policy = "deny" }`:                            `key "a/b" list; key "A/b" deny`,
		`service "Web" { policy = "read" intentions = "write" }`:                                 `service "Web" read`,
		`key "a" { policy = "read" "policy" = "deny" }`:                                          `key "a" deny`, // an earlier release accepted and stored such rules
		`{"key": {"a": {"policy": "read"}}, "acl": "write"}`:                                     `acl write; key "a" read`,
		`{"key_prefix": [{"a": {"policy": "read"}}, {"b": [{"policy": "deny"}]}]}`:               `key "a"… read; key "b"… deny`,

		`key "a" { policy = "read" } key "a" { policy = "write" }`:        `key "a" read; key "a" write`,
		`node "A" { policy = "read" } node "a" { policy = "write" }`:      `node "A" read; node "a" write`,
		`{"key": {"a": {"policy": "deny"}, "a": {"policy": "write"}}}`:    "!specified twice",
		`operator = "deny" operator = "write"`:                            "!specified twice",
		`key "a" { policy = "deny" policy = "write" }`:                    "!specified twice",
		`keys "a" { policy = "read" }`:                                    `!unknown rule type "keys"`,
		`operator_prefix "a" { policy = "read" }`:                         "!unknown rule type",
		`key "a" { police = "read" }`:                                     `!unknown attribute "police"`,
		`key "a" { policy = "admin" }`:                                    "!write read, list, write or deny",
		`node "a" { policy = "list" }`:                                    "!write read, write or deny",
		`operator { policy = "read" }`:                                    `!write operator = "read"`,
		`key = "read"`:                                                    "!key needs a name",
		`key { policy = "read" }`:                                         "!key needs a name",
		`key "\400" { policy = "read" }`:                                  "!line 1, column 5: this is not valid HCL",
		`key "a" {}`:                                                      "!has no policy",
		`key "a" "b" { policy = "read" }`:                                 `!unknown attribute "b"`,
		`key "a" { policy = "read"`:                                       "!a } is missing",
		`{"key": 1}`:                                                      "!needs a name",
		`{"key": null}`:                                                   "!needs a name",
		`{"operator": "read"} {}`:                                         "!",
		strings.Repeat("#", MaxRules+1):                                   "!the limit is",
		"key \"a\xff\" { policy = \"read\" }":                             "!UTF-8",
		"x = " + strings.Repeat("[", 60) + "1" + strings.Repeat("]", 60):  "!unknown rule type",
		`{"a":` + strings.Repeat("[", 60) + strings.Repeat("]", 60) + `}`: "!nested too deeply",
	} {
		rules, err := Parse(text)
		if why, refused := strings.CutPrefix(want, "!"); refused {
			if !errors.Is(err, ErrRules) || !strings.Contains(err.Error(), why) {
				t.Errorf("%.100q\n got %v, %v\nwant an error with %s", text, rules, err, why)
			}
		} else if got := format(rules); err != nil || got != want {
			t.Errorf("%q\n got %s, %v\nwant %s", text, got, err, want)
		}
	}
}
