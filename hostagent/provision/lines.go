// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"bytes"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// lineBytes is the length beyond which a line of output is shortened.
const lineBytes = 3000

// terminalCode matches the escape sequences that set colors and move the cursor.
var terminalCode = lazyregexp.New(`\x1b\[[0-?]*[ -/]*[@-~]`)

// lines passes a command's output on as it arrives, line by line and without secrets. A carriage return also ends a line, so
// that a progress bar does not become one long line. Empty lines and terminal codes are dropped.
type lines struct {
	secrets []string // non-empty strings to redact, longest first
	keep    int      // bytes kept of a line: enough to find a secret that spans the cut

	mu struct {
		sync.Mutex
		report  func(line string) // nil if output is not wanted, and after close
		pending []byte            // the start of the current line
	}
}

// newLines returns the writer for one attempt of a step. It reports nothing if a secret cannot be redacted.
func newLines(step string, g runInputs) *lines {
	l := &lines{secrets: parts(g.secrets), keep: lineBytes + 1}
	if len(l.secrets) > 0 {
		l.keep += len(l.secrets[0])
	}
	if g.output != nil && len(g.unknown) == 0 {
		l.mu.report = func(line string) { g.output(step, line) }
	}
	return l
}

// Write implements io.Writer; it never fails.
func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for rest := p; l.mu.report != nil; {
		end := bytes.IndexAny(rest, "\r\n")
		if end < 0 {
			l.appendLocked(rest)
			break
		}
		l.appendLocked(rest[:end])
		l.flushLocked()
		rest = rest[end+1:]
	}
	return len(p), nil
}

func (l *lines) appendLocked(p []byte) {
	l.mu.pending = append(l.mu.pending, p[:min(len(p), l.keep-len(l.mu.pending))]...)
}

// close reports an unfinished last line. A command that outlives its step reports nothing afterwards.
func (l *lines) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.report != nil {
		l.flushLocked()
	}
	l.mu.report = nil
}

func (l *lines) flushLocked() {
	line := terminalCode.ReplaceAllString(string(l.mu.pending), "") // first, because a program may color a part of a secret
	line = strings.Map(visible, strings.ToValidUTF8(mask(line, 0, l.secrets), "?"))
	if len(l.mu.pending) == l.keep || len(line) > lineBytes {
		// Cut between words. The reader may redact encoded forms of a secret, and would not recognize a part of one.
		line = line[:min(len(line), lineBytes)]
		line = line[:strings.LastIndexByte(line, ' ')+1] + "… (shortened)"
	}
	l.mu.pending = l.mu.pending[:0]
	if strings.TrimSpace(line) != "" {
		l.mu.report(line)
	}
}

// visible replaces control characters. Escaping them instead would lengthen the line beyond what its reader accepts.
func visible(r rune) rune {
	if r == '\t' || strconv.IsGraphic(r) {
		return r
	}
	return '?'
}
