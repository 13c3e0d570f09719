// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const root = "../.."

// A block is a fenced code block of a page.
type block struct {
	line     int
	language string
	text     string
}

// guide returns the path of a guide.
func guide(name string) string { return "docs/guides/" + name + ".md" }

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// blocksOf returns the blocks of a page, without the indentation of a list item.
func blocksOf(page string) (all []block) {
	var open *block
	var indent string
	for i, line := range slices.Collect(strings.Lines(page)) {
		before, language, fence := strings.Cut(line, "```")
		fence = fence && strings.TrimSpace(before) == ""
		switch {
		case fence && open == nil:
			open, indent = &block{line: i + 1, language: strings.TrimSpace(language)}, before
		case fence:
			all, open = append(all, *open), nil
		case open != nil:
			open.text += strings.TrimPrefix(line, indent)
		}
	}
	return all
}

// commands returns a block's commands. In a console block, a command follows a prompt and continues on indented lines, and
// the other lines are output. A script is one command, and a block in any other language has none.
func (b block) commands() (all []string) {
	if slices.Contains([]string{"sh", "shell", "bash"}, b.language) {
		return []string{strings.TrimSpace(b.text)}
	}
	if b.language != "console" {
		return nil
	}
	continues := false
	for line := range strings.SplitSeq(b.text, "\n") {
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

// A ref identifies a block by its page and by a text that no other block of that page contains.
type ref struct{ page, text string }

func (r ref) find(t *testing.T) block {
	t.Helper()
	found := slices.DeleteFunc(blocksOf(readFile(t, filepath.Join(root, r.page))), func(b block) bool { return !strings.Contains(b.text, r.text) })
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks that contain %q, want 1", r.page, len(found), r.text)
	}
	return found[0]
}

func TestCommandsOfAPage(t *testing.T) {
	page := "Use ``` for code.\n1. Run:\n\n   ```console\n   $ a \\\n     b\n   output\n     more output\n   $ c\n   ```\n" +
		"```hcl\n$ d\n```\n```sh\ne\nf\n```\n"
	var got [][]string
	for _, b := range blocksOf(page) {
		got = append(got, b.commands())
	}
	if diff := cmp.Diff([][]string{{"a \\\n  b", "c"}, nil, {"e\nf"}}, got); diff != "" {
		t.Error(diff)
	}
}
