// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"io"
	"strings"
)

// hangingIndent starts each continuation of a wrapped line.
const hangingIndent = "  "

// A Page collects output for a fixed number of columns. Tables that are written to it are split as on a terminal of that
// width, and longer lines are wrapped.
type Page struct {
	text  strings.Builder
	out   io.Writer
	width int
}

// NewPage returns a page of width columns. A width of 0 leaves all output unchanged. Nothing is printed before Flush.
func NewPage(out io.Writer, width int) *Page { return &Page{out: out, width: width} }

// Write adds text. It never fails.
func (p *Page) Write(b []byte) (int, error) { return p.text.Write(b) }

// Flush prints the page.
func (p *Page) Flush() error {
	var wrapped strings.Builder
	for line := range strings.Lines(p.text.String()) {
		wrapped.WriteString(wrapLine(strings.TrimSuffix(line, "\n"), p.width) + "\n")
	}
	p.text.Reset()
	_, err := io.WriteString(p.out, wrapped.String())
	return err
}

// Verbatim prints the page, and then a line that must not be wrapped, such as a command to copy.
func (p *Page) Verbatim(line string) error {
	if err := p.Flush(); err != nil {
		return err
	}
	_, err := io.WriteString(p.out, line+"\n")
	return err
}

// wrapLine breaks a line at spaces. Only a word that does not fit on a line of its own is broken, preferably after a slash.
func wrapLine(line string, width int) string {
	if width <= len(hangingIndent) {
		return line
	}
	var lines []string
	text := strings.TrimLeft(line, " ")
	indent, rest := line[:len(line)-len(text)], []rune(text)
	for room := max(width-len(indent), 1); len(rest) > room; room = width - len(indent) {
		end := breakAt(rest, room)
		lines = append(lines, indent+strings.TrimRight(string(rest[:end]), " "))
		indent, rest = hangingIndent, []rune(strings.TrimLeft(string(rest[end:]), " "))
	}
	return strings.Join(append(lines, indent+string(rest)), "\n")
}

// breakAt returns how many characters of text, which is longer than room, go on the current line.
func breakAt(text []rune, room int) int {
	for i := room; i > 0; i-- {
		if text[i] == ' ' {
			return i
		}
	}
	for i := room; i > 1; i-- {
		if text[i-1] == '/' {
			return i
		}
	}
	return room
}
