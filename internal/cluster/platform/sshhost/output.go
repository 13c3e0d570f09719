// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"fmt"
	"strconv"
	"strings"
)

// answer holds the values that a script printed, by key.
type answer map[string]string

const answerMark = "holdfast: "

// Answer parses the "holdfast: key=value" lines of a script's output. It lets other packages' scripts use the same
// format.
func Answer(out []byte) map[string]string { return parseAnswer(out) }

// parseAnswer parses lines of the form "holdfast: key=value". It skips output from the login shell's startup files,
// both whole lines and prefixes without a newline, such as a terminal title.
func parseAnswer(out []byte) answer {
	a := answer{}
	for line := range strings.Lines(string(out)) {
		_, line, ok := strings.Cut(strings.TrimRight(line, "\r\n"), answerMark)
		key, value, found := strings.Cut(line, "=")
		if ok && found && key != "" {
			a[key] = strings.TrimSpace(value)
		}
	}
	return a
}

// number parses a value as a non-negative integer.
func (a answer) number(key string) (int64, error) {
	n, err := strconv.ParseInt(a[key], 10, 64)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%w: %s is %q, not a number", ErrAnswer, key, a[key])
	}
	return n, nil
}
