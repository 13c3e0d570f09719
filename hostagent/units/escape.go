// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"fmt"
	"path"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// maxUnitName is systemd's UNIT_NAME_MAX.
const maxUnitName = 255

// escapeName escapes text for a unit name, as systemd-escape does. "/" becomes "-". A leading ".", and any byte other
// than a letter, digit, ":", "_" or ".", becomes \xNN.
func escapeName(s string) string {
	var b strings.Builder
	for i := range len(s) {
		switch c := s[i]; {
		case c == '/':
			b.WriteByte('-')
		case c == '.' && i == 0, c != ':' && c != '_' && c != '.' && !alphanumeric(c):
			fmt.Fprintf(&b, `\x%02x`, c)
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

func alphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// escapePath is systemd-escape --path for a clean absolute path.
func escapePath(p string) string {
	if p == "/" {
		return "-"
	}
	return escapeName(strings.Trim(p, "/"))
}

// A value appears in a unit file either as one of several words or as the rest of its line. systemd splits the file
// into lines, splits the directives that take lists into words, and then expands specifiers.

// word quotes one element of a list, so that spaces do not split it.
func word(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, `%`, `%%`).Replace(s) + `"`
}

// argument quotes a command-line argument, in which systemd also expands $. The first word, the executable, is not
// expanded.
func argument(s string) string { return strings.ReplaceAll(word(s), "$", "$$") }

// line escapes a value that takes up the rest of its line, as in What= and Description=. Such values are not quoted,
// and only the percent sign is special.
func line(s string) string { return strings.ReplaceAll(s, "%", "%%") }

// checkText rejects text that a unit file cannot represent. No quoting preserves newlines or other control characters
// in all directives.
func checkText(field, s string) error {
	odd := func(r rune) bool { return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' }
	switch {
	case s == "":
		return bad(field, s, "empty", "Set a value.")
	case !utf8.ValidString(s) || strings.ContainsFunc(s, odd):
		return bad(field, s, "it contains a control character or is not UTF-8", "Use a single line of plain text.")
	case strings.TrimSpace(s) != s || strings.HasSuffix(s, `\`):
		return bad(field, s, "it starts or ends with a space, or ends with a backslash", "Remove that character.")
	}
	return nil
}

func checkPath(field, p string) error {
	if err := checkText(field, p); err != nil {
		return err
	}
	if !path.IsAbs(p) || path.Clean(p) != p || p == "/" {
		return bad(field, p, "not a clean absolute path", "Use an absolute path without . or .. elements or a trailing slash.")
	}
	if len(escapePath(p))+len(".mount") > maxUnitName {
		return bad(field, p, "too long for the name of a mount unit", "Use a shorter path.")
	}
	return nil
}

func bad(field string, value any, why, next string) error {
	return &problem.Cause{What: "the host's units are refused", Why: fmt.Sprintf("%s = %q: %s", field, fmt.Sprint(value), why), Next: next, Field: field}
}
