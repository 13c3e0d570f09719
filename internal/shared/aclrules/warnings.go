// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"fmt"
	"strings"
)

// Warnings describes the rules of a valid policy that are unlikely to do what their author meant: those with an asterisk
// in the name, which is not a wildcard.
func Warnings(text string) []string {
	if !strings.ContainsAny(text, `*\`) { // an escape sequence can spell an asterisk
		return nil
	}
	rules, _ := Parse(text) // an invalid policy has no rules
	var warnings []string
	for _, r := range rules {
		before, after, found := strings.Cut(r.Name, "*")
		if !found {
			continue
		}
		kind, effect := r.Resource.String(), "protects"
		if r.Prefix {
			kind += "_prefix"
		}
		if r.Access != Deny {
			effect = "matches"
		}
		next := fmt.Sprintf("write %v_prefix %q instead", r.Resource, before)
		if strings.Trim(after, "*") != "" {
			next = "write one rule for each name or prefix"
		}
		warnings = append(warnings, fmt.Sprintf(`%s %q %s only names with a literal "*", because rules have no wildcards: %s`, kind, r.Name, effect, next))
	}
	return warnings
}
