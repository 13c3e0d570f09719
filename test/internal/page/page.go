// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package page extracts the code blocks and the commands of a Markdown page, for the tests that run them.
package page

import (
	"slices"
	"strings"
)

// A Block is a fenced code block of a page.
type Block struct {
	Line     int
	Language string
	Text     string
}

// Blocks returns the blocks of a page, without the indentation of a list item.
func Blocks(page string) (all []Block) {
	var open *Block
	var indent string
	for i, line := range slices.Collect(strings.Lines(page)) {
		before, language, fence := strings.Cut(line, "```")
		fence = fence && strings.TrimSpace(before) == ""
		switch {
		case fence && open == nil:
			open, indent = &Block{Line: i + 1, Language: strings.TrimSpace(language)}, before
		case fence:
			all, open = append(all, *open), nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indent)
		}
	}
	return all
}

// Commands returns a block's commands. In a console block, a command follows a prompt and continues on indented lines, and
// the other lines are output. A script is one command, and a block in any other language has none.
func (b Block) Commands() (all []string) {
	if slices.Contains([]string{"sh", "shell", "bash"}, b.Language) {
		return []string{strings.TrimSpace(b.Text)}
	}
	if b.Language != "console" {
		return nil
	}
	continues := false
	for line := range strings.SplitSeq(b.Text, "\n") {
		command, prompt := strings.CutPrefix(line, "$ ")
		switch {
		case prompt:
			all, continues = append(all, command), true
		case continues && strings.HasPrefix(line, " "):
			all[len(all)-1] += "\n" + line
		default:
			continues = false
		}
	}
	return all
}
