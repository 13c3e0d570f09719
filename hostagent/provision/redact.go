// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"slices"
	"strings"
)

// parts returns the strings to redact, longest first: the secrets, and the lines of multi-line secrets.
func parts(secrets []string) []string {
	const shortest = 4 // shorter lines, such as a closing brace, are not redacted
	var all []string
	for _, s := range secrets {
		all = append(all, s, strings.TrimSpace(s))
		if lines := strings.Split(strings.ReplaceAll(s, "\r", "\n"), "\n"); len(lines) > 1 {
			for _, l := range lines {
				if l = strings.TrimSpace(l); len(l) >= shortest {
					all = append(all, l)
				}
			}
		}
	}
	all = slices.DeleteFunc(all, func(s string) bool { return s == "" })
	slices.SortFunc(all, func(a, b string) int { return len(b) - len(a) })
	return slices.Compact(all)
}

// redact removes secrets from a text.
func redact(text string, secrets []string) string { return mask(text, 0, parts(secrets)) }

// mask returns text[from:] with secrets redacted, including a secret that spans the offset. It also redacts a prefix of
// a secret at the end of the text, in case a command was killed while writing it.
func mask(text string, from int, secrets []string) string {
	const shortestBeginning = 4
	hide := make([]bool, len(text))
	set := func(at, n int) {
		for i := at; i < at+n; i++ {
			hide[i] = true
		}
	}
	for _, s := range secrets {
		for at := 0; ; at++ {
			i := strings.Index(text[at:], s)
			if i < 0 {
				break
			}
			at += i
			set(at, len(s))
		}
		for n := min(len(s)-1, len(text)); n >= shortestBeginning; n-- {
			if strings.HasSuffix(text, s[:n]) {
				set(len(text)-n, n)
				break
			}
		}
	}
	var b strings.Builder
	for i := from; i < len(text); i++ {
		switch {
		case !hide[i]:
			b.WriteByte(text[i])
		case i == from || !hide[i-1]:
			b.WriteString(hidden)
		}
	}
	return b.String()
}
