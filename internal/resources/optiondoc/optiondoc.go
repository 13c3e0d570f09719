// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package optiondoc describes an engine option from the tags of its field in options.Options. The provider's schema and
// the reference pages show the same text.
package optiondoc

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

var quotedRE = lazyregexp.New(`\B'([^']+)'\B`) // an apostrophe follows a letter

// Describe returns Markdown with the meaning of an option, its allowed values and its default.
func Describe(tag reflect.StructTag) string {
	text := tag.Get("doc")
	if tag.Get("reload") != "" {
		text += " Changes take effect without a restart."
	}
	if choices := strings.Fields(tag.Get("oneof")); len(choices) > 0 {
		text += " One of '" + strings.Join(choices, "', '") + "'."
	}
	for _, part := range [][2]string{{"min", "At least"}, {"max", "At most"}, {"default", "Default"}} {
		if v := tag.Get(part[0]); v != "" && (part[0] != "min" || v != "1") {
			text += fmt.Sprintf(" %s '%s'.", part[1], v)
		}
	}
	return quotedRE.ReplaceAllString(text, "`$1`")
}
