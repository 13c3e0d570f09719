// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package linediff compares two values of a key by line, for the command line and the console.
package linediff

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// maxWidth limits the bytes of a line.
const maxWidth = 200

// Lines returns the start of a unified diff without its header, and then a line that counts the rest. It is empty if the values are
// equal, or are not both text. Control characters are not escaped.
func Lines(from, to []byte, limit int) []string {
	if !utf8.Valid(from) || !utf8.Valid(to) || bytes.Equal(from, to) {
		return nil
	}
	if a, b := expandJSON(from), expandJSON(to); !bytes.Equal(a, b) {
		from, to = a, b
	}
	const headerLines = 3
	unified := diff.Diff("", terminated(from), "", terminated(to))
	all := strings.Split(strings.TrimSuffix(string(unified), "\n"), "\n")[headerLines:]
	lines := all[:min(len(all), limit)]
	for i, line := range lines {
		if len(line) > maxWidth {
			lines[i] = strings.ToValidUTF8(line[:maxWidth], "") + "..."
		}
	}
	if more := len(all) - limit; more > 0 {
		lines = append(lines, "... and "+plural.Count(more, "more line"))
	}
	return lines
}

func terminated(text []byte) []byte {
	if len(text) == 0 {
		return nil
	}
	return slices.Concat(text, []byte("\n"))
}

// expandJSON gives each member of a JSON value on one line its own.
func expandJSON(value []byte) []byte {
	const maxBytes = 64 << 10 // the effort is the number of members times their depth
	var expanded bytes.Buffer
	if len(value) > maxBytes || bytes.ContainsRune(bytes.TrimSpace(value), '\n') || json.Indent(&expanded, value, "", "") != nil {
		return value
	}
	return expanded.Bytes()
}
